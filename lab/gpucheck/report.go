package gpucheck

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/worker/device/cuda"
)

// Values of Check.Verdict.
const (
	verdictPass = "pass"
	verdictFail = "fail"
	verdictSkip = "skip"
)

// Report is the result of all checks. --json writes it.
type Report struct {
	Machine []string `json:"machine"` // its software and its GPUs, a line each
	Small   bool     `json:"small"`
	Checks  []Check  `json:"checks"`
	Limits  []Limit  `json:"limits"`
	Error   string   `json:"error,omitempty"`
}

// Check is the result of one check.
type Check struct {
	Name    string  `json:"name"`
	Verdict string  `json:"verdict"`
	Seconds float64 `json:"seconds"`
	Text    string  `json:"text"`
}

func newReport(o Options, gpus []cuda.Info) *Report {
	machine := []string{fmt.Sprintf("ringleader %s on %s", o.Version, runtime.GOARCH)}
	for _, file := range []string{"/proc/sys/kernel/osrelease", "/proc/driver/nvidia/version"} {
		if text, err := os.ReadFile(file); err == nil { // a container may lack them
			line, _, _ := strings.Cut(string(text), "\n")
			machine = append(machine, file+": "+line)
		}
	}
	for _, g := range gpus {
		line := fmt.Sprintf("%s: %s, %s, %d MiB", g.Name, g.Model, g.Arch, g.Bytes>>20)
		if g.Problem == nil {
			line += fmt.Sprintf(", numerics class %s, products by %s", g.Class, g.Products)
		}
		machine = append(machine, line)
	}
	if major, minor := cuda.DriverVersion(); major > 0 {
		machine = append(machine, fmt.Sprintf("driver for CUDA %d.%d", major, minor))
	}
	return &Report{Machine: machine, Small: o.Small, Checks: []Check{}, Limits: []Limit{}}
}

func (r *Report) countChecks(verdict string) int {
	return len(slices.DeleteFunc(slices.Clone(r.Checks), func(c Check) bool { return c.Verdict != verdict }))
}

// judgeChecks returns an error unless the report is evidence that the GPUs work.
func (r *Report) judgeChecks(isStrict bool) error {
	if failed := r.countChecks(verdictFail); failed > 0 {
		return fmt.Errorf("%d of %d checks failed", failed, len(r.Checks))
	}
	if r.countChecks(verdictPass) == 0 {
		return errors.New("no GPU was checked, because all checks were skipped")
	}
	if isStrict && len(r.Limits) > 0 {
		return errors.New("--strict: something will not work or will be slow on this machine; the report ends with the remedies")
	}
	return nil
}

// Markdown returns the report in a form that can be pasted into a bug report.
func (r *Report) Markdown() string {
	var text strings.Builder
	text.WriteString("## ringleader devices --check")
	if r.Small {
		text.WriteString(" --small")
	}
	fmt.Fprintf(&text, "\n\n* %s\n\n| check | verdict | seconds | result |\n|---|---|---|---|\n", strings.Join(r.Machine, "\n* "))
	inCell := strings.NewReplacer("\n", "; ", "|", `\|`)
	for _, c := range r.Checks {
		fmt.Fprintf(&text, "| %s | %s | %.0f | %s |\n", c.Name, c.Verdict, c.Seconds, inCell.Replace(c.Text))
	}
	fmt.Fprintf(&text, "\n%d passed, %d failed, %d skipped\n", r.countChecks(verdictPass), r.countChecks(verdictFail), r.countChecks(verdictSkip))
	if len(r.Limits) > 0 {
		text.WriteString("\nOn this machine:\n\n")
	}
	for _, l := range r.Limits {
		fmt.Fprintf(&text, "* %s: %s.\n  Fix: %s\n", l.Effect, strings.ReplaceAll(l.Cause, "\n", "; "), l.Remedy)
	}
	return text.String()
}
