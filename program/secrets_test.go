package program

import (
	"strings"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/internal/printable"
	"github.com/ringleader-dev/ringleader/job"
)

func TestJobsCannotSetTheVariablesOfLanes(t *testing.T) {
	for _, entry := range environment(nil) {
		if name, _, _ := strings.Cut(entry, "="); job.CheckVariableName(name) == nil {
			t.Errorf("a job can set %s", name)
		}
	}
}

// TestOutputHidesACutSecret moves a secret over the limit of a line.
func TestOutputHidesACutSecret(t *testing.T) {
	const secret = "QZ8VN3KLW7RTY2MXC5BD"
	for inside := range len(secret) + 1 {
		var printed strings.Builder
		o := &output{to: &printed, now: time.Now, redactor: printable.NewRedactor([]string{"X=" + secret})}
		_, _ = o.Write([]byte(strings.Repeat(".", maxLineBytes-inside) + secret + "\n"))
		if strings.Contains(printed.String(), secret[:1]) {
			t.Errorf("with %d bytes of the secret, the line ends in %q", inside, printed.String()[printed.Len()-30:])
		}
	}
}
