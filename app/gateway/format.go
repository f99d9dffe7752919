package gateway

import (
	"fmt"
	"html/template"
	"math"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ringleader-dev/ringleader/internal/printable"
	"github.com/ringleader-dev/ringleader/job/sweep"
)

// formats are the functions of the templates.
var formats = template.FuncMap{
	"count":   formatCount,
	"number":  formatNumber,
	"rate":    func(x float64) string { return formatNumber(float64(int64(x + .5))) },
	"percent": func(x float64) string { return formatCount(int64(math.Round(100*x))) + "\u202f%" },
	"score":   formatScore,
	"hours":   formatHours,
	"bytes":   printable.Bytes,
	"segment": url.PathEscape,
	"key":     sweep.ChosenKey,
	"ago":     func(t time.Time) string { return formatDuration(time.Since(t)) + " ago" },
	"date":    formatDate,
	"clock":   func(t time.Time) string { return t.UTC().Format("15:04:05 UTC") },
	"lines":   func(text string) []string { return slices.Collect(strings.Lines(text)) },
}

func formatDate(t time.Time) string { return t.UTC().Format("2006-01-02 15:04:05 UTC") }

// formatCount writes a number with a thin space between thousands, in which it does not break.
func formatCount(n int64) string {
	text := strconv.FormatInt(n, 10)
	for i := len(text) - 3; i > 0 && text[i-1] != '-'; i -= 3 {
		text = text[:i] + "\u202f" + text[i:]
	}
	return text
}

// formatNumber writes a number with four digits.
func formatNumber(x float64) string {
	switch size := math.Abs(x); {
	case math.IsNaN(x) || math.IsInf(x, 0):
		return "not a number"
	case size >= 10_000:
		return formatCount(int64(math.Round(x)))
	case size > 0 && size < .001:
		return strconv.FormatFloat(x, 'e', 2, 64)
	}
	return strconv.FormatFloat(x, 'g', 4, 64)
}

// formatHours writes device hours without an exponent.
func formatHours(x float64) string {
	switch {
	case x < 1:
		return strconv.FormatFloat(x, 'f', 4, 64)
	case x >= 1000:
		return formatCount(int64(math.Round(x)))
	}
	return formatNumber(x)
}

// formatScore writes the value of a metric with four decimals, or with four digits if it is small.
func formatScore(x float64) string {
	if size := math.Abs(x); size > 0 && size < .01 {
		return strconv.FormatFloat(x, 'g', 4, 64)
	}
	return fmt.Sprintf("%.4f", x)
}

// formatDuration writes the largest units: 45 s, 3 min 10 s, 25 min, 2 h 5 min, 3 d 4 h.
func formatDuration(d time.Duration) string {
	s := int64(max(d, 0).Round(time.Second).Seconds())
	switch {
	case s < 60:
		return fmt.Sprintf("%d s", s)
	case s < 600:
		return fmt.Sprintf("%d min %d s", s/60, s%60)
	case s < 3600:
		return fmt.Sprintf("%d min", s/60)
	case s < 86400:
		return fmt.Sprintf("%d h %d min", s/3600, s%3600/60)
	}
	return fmt.Sprintf("%d d %d h", s/86400, s%86400/3600)
}
