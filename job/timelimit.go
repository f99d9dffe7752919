package job

import (
	"cmp"
	"fmt"
	"regexp"
	"strconv"
)

// The ways to write how.time_limit that time.ParseDuration lacks. Slurm also reads 12:00 and 12, as
// twelve minutes. Many people would mean hours, so those forms are refused.
var (
	daysAndUnits = regexp.MustCompile(`^(\d{1,5}(?:\.\d+)?)d(\d.*)?$`)
	slurmClock   = regexp.MustCompile(`^(\d+):([0-5]?\d):([0-5]?\d)$`)
	slurmDays    = regexp.MustCompile(`^(\d{1,5})-(\d+)(?::([0-5]?\d))?(?::([0-5]?\d))?$`)
)

// rewriteTimeLimit turns 1d12h, 36:00:00 and 1-12:00:00 into texts for time.ParseDuration, which
// adds up repeated units. Other texts stay as they are.
func rewriteTimeLimit(text string) string {
	if m := slurmClock.FindStringSubmatch(text); m != nil {
		return fmt.Sprintf("%sh%sm%ss", m[1], m[2], m[3])
	}
	if m := slurmDays.FindStringSubmatch(text); m != nil {
		text = fmt.Sprintf("%sd%sh%sm%ss", m[1], m[2], cmp.Or(m[3], "0"), cmp.Or(m[4], "0"))
	}
	if m := daysAndUnits.FindStringSubmatch(text); m != nil {
		days, _ := strconv.ParseFloat(m[1], 64) // the pattern admits only numbers
		return fmt.Sprintf("%.3fs%s", days*24*60*60, m[2])
	}
	return text
}
