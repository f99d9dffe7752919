package progress

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"
	"unicode/utf8"
)

const (
	gap       = "  "
	barLength = 20
)

// field is a part of the status line. If the line is too long, the field with the lowest worth is
// removed first.
type field struct {
	text  string
	worth int
}

// formatLine formats a state in at most width columns. If width is 0, the line is complete and has
// no bar. An eta of 0 is unknown.
func formatLine(s State, eta time.Duration, width int) string {
	fields := fieldsOf(s, eta)
	if width <= 0 {
		return joinFields(fields)
	}
	if s.Steps > 0 {
		fields = slices.Insert(fields, 1, field{formatBar(s), 0})
	}
	for utf8.RuneCountInString(joinFields(fields)) > width && len(fields) > 1 {
		least := slices.MinFunc(fields, func(a, b field) int { return cmp.Compare(a.worth, b.worth) })
		fields = slices.DeleteFunc(fields, func(f field) bool { return f == least })
	}
	return fmt.Sprintf("%.*s", width, joinFields(fields))
}

func fieldsOf(s State, eta time.Duration) []field {
	fields := []field{{formatSteps(s), 9}}
	add := func(worth int, wanted bool, format string, args ...any) {
		if wanted {
			fields = append(fields, field{fmt.Sprintf(format, args...), worth})
		}
	}
	moving := s.Waiting == ""
	add(8, s.Loss != 0 && !math.IsNaN(s.Loss), "loss %.4f", s.Loss)
	add(4, moving && s.UsersPerSecond > 0, "%s %s/s", formatRate(s.UsersPerSecond), cmp.Or(s.ExampleNoun, "users"))
	countsTokens := s.TokensPerSecond != s.UsersPerSecond // a program does not
	add(1, moving && s.TokensPerSecond > 0 && countsTokens, "%s tokens/s", formatRate(s.TokensPerSecond))
	add(6, s.Workers == 1, "1 worker")
	add(6, s.Workers > 1, "%d workers", s.Workers)
	add(2, s.Generation > 0, "generation %d", s.Generation)
	add(3, s.Checkpoint > 0, "checkpoint %d", s.Checkpoint)
	add(7, moving && !s.isOver && eta > 0, "ETA %s", formatDuration(eta))
	add(7, !moving, "%s", removeControls(s.Waiting))
	return fields
}

func formatSteps(s State) string {
	unit := cmp.Or(s.Unit, "step")
	if s.isStage {
		if unit = removeControls(unit); s.Steps <= 0 {
			return unit
		}
	}
	if s.Steps <= 0 {
		return fmt.Sprintf("%s %d", unit, s.Step)
	}
	// Rounded down, so that only the last step shows 100 %.
	return fmt.Sprintf("%s %d/%d %3d%%", unit, s.Step, s.Steps, percentDone(s))
}

func percentDone(s State) int {
	if s.Step >= s.Steps {
		return 100
	}
	return int(max(0, math.Floor(100*float64(s.Step)/float64(s.Steps))))
}

func formatBar(s State) string {
	full := percentDone(s) * barLength / 100
	return "[" + strings.Repeat("#", full) + strings.Repeat("-", barLength-full) + "]"
}

func joinFields(fields []field) string {
	texts := make([]string, len(fields))
	for i, f := range fields {
		texts[i] = f.text
	}
	return strings.Join(texts, gap)
}

// formatRate formats a positive number with three significant digits: 8.25, 950, 12.5k, 1.25M.
func formatRate(x float64) string {
	for _, unit := range []string{"", "k", "M", "G"} {
		switch {
		case x < 9.995:
			return fmt.Sprintf("%.2f%s", x, unit)
		case x < 99.95:
			return fmt.Sprintf("%.1f%s", x, unit)
		case x < 999.5:
			return fmt.Sprintf("%.0f%s", x, unit)
		}
		x /= 1000
	}
	return fmt.Sprintf("%.0fT", x)
}

// formatDuration formats a duration: 45s, 3m12s, 2h05m, 3d04h.
func formatDuration(d time.Duration) string {
	s := int64(math.Ceil(d.Seconds()))
	switch {
	case s < 60:
		return fmt.Sprintf("%ds", max(s, 0))
	case s < 3600:
		return fmt.Sprintf("%dm%02ds", s/60, s%60)
	case s < 86400:
		return fmt.Sprintf("%dh%02dm", s/3600, s%3600/60)
	}
	return fmt.Sprintf("%dd%02dh", s/86400, s%86400/3600)
}
