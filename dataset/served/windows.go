package served

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ringleader-dev/ringleader/dataset"
)

// Window defines a label: an item of a page has it if the user acts on the item within some time.
type Window struct {
	Label string   `json:"label"`
	MS    int64    `json:"ms"`
	Types []string `json:"types,omitempty"` // of the actions; empty: the label is the type
}

const mostWindow = 90 * 24 * time.Hour

var (
	windowForm = regexp.MustCompile(`^\s*([^=]*[^=\s])\s*=\s*(\d+(?:\.\d+)?)([smhd])\s*(?::(.+))?$`)
	units      = map[string]time.Duration{"s": time.Second, "m": time.Minute, "h": time.Hour, "d": 24 * time.Hour}
)

// ParseWindows reads a list such as click=30m,buy=7d:order+reorder.
func ParseWindows(list string) (windows []Window, _ error) {
	for text := range strings.SplitSeq(list, ",") {
		parts := windowForm.FindStringSubmatch(text)
		if parts == nil {
			return nil, fmt.Errorf("%q: want LABEL=TIME or LABEL=TIME:TYPE+TYPE, with a time in s, m, h or d, such as click=30m", text)
		}
		number, _ := strconv.ParseFloat(parts[2], 64) // the form allows only numbers
		length := number * float64(units[parts[3]])
		if length < float64(time.Second) || length > float64(mostWindow) {
			return nil, fmt.Errorf("%q: want a time from 1s to %.0fd", text, mostWindow.Hours()/24)
		}
		w := Window{Label: parts[1], MS: time.Duration(length).Milliseconds()}
		for name := range strings.SplitSeq(parts[4], "+") {
			if name = strings.TrimSpace(name); name != "" {
				w.Types = append(w.Types, name)
			}
		}
		if slices.ContainsFunc(windows, func(other Window) bool { return strings.EqualFold(other.Label, w.Label) }) {
			return nil, fmt.Errorf("%q: want each label once", text)
		}
		windows = append(windows, w)
	}
	if len(windows) > dataset.MaxLabels {
		return nil, fmt.Errorf("%d labels: want at most %d", len(windows), dataset.MaxLabels)
	}
	return windows, nil
}

// String returns the window as ParseWindows reads it.
func (w Window) String() string {
	length := time.Duration(w.MS) * time.Millisecond
	text := fmt.Sprintf("%s=%gs", w.Label, float64(w.MS)/1000)
	for _, unit := range []string{"m", "h", "d"} {
		if length%units[unit] == 0 {
			text = fmt.Sprintf("%s=%d%s", w.Label, length/units[unit], unit)
		}
	}
	if len(w.Types) > 0 {
		text += ":" + strings.Join(w.Types, "+")
	}
	return text
}
