package job

import (
	"fmt"
	"time"

	"github.com/ringleader-dev/ringleader/job/internal/check"
)

// String returns the text that job files use: "2s".
func (d Duration) String() string { return time.Duration(d).String() }

// MarshalText returns the duration as text, for JSON and YAML.
func (d Duration) MarshalText() ([]byte, error) { return []byte(d.String()), nil }

// UnmarshalText reads the same text as time.ParseDuration.
func (d *Duration) UnmarshalText(text []byte) error {
	v, err := time.ParseDuration(string(text))
	if err != nil {
		return fmt.Errorf("duration %q: want a number and a unit, as in 500ms, 2s, 1m30s", check.ClipText(string(text)))
	}
	*d = Duration(v)
	return nil
}
