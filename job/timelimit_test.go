package job_test

import (
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/job"
)

func TestFormsOfTheTimeLimit(t *testing.T) {
	const refused = 0
	for text, want := range map[string]time.Duration{
		"90m": 90 * time.Minute, "1d": 24 * time.Hour, "1.5d": 36 * time.Hour, "2d30m": 48*time.Hour + 30*time.Minute,
		"12:00:00": 12 * time.Hour, "100:08:09": 100*time.Hour + 489*time.Second,
		"1-12": 36 * time.Hour, "0-01:30": 90 * time.Minute, "1-00:00:01": 24*time.Hour + time.Second,
		"12:00": refused, "12": refused, "0d": refused, "00:00:00": refused, "1:60:00": refused, "1d2": refused,
		"-1d": refused, "99999d": refused, "99999999999999999999:00:00": refused,
	} {
		spec, err := job.Parse([]byte(minimal), "/jobs", "how.time_limit="+text)
		if (err != nil) != (want == refused) || err == nil && time.Duration(spec.How.TimeLimit) != want {
			t.Errorf("%s: %v, %v; want %v", text, spec.How.TimeLimit, err, want)
		}
	}
}
