package chaos

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/cluster/local"
)

// Report is the result of all rounds. `ringleader chaos --json` writes it.
type Report struct {
	Seed        uint64         `json:"seed"`
	Faults      int            `json:"faults"`  // that had a target
	Missed      int            `json:"missed"`  // that had none any more
	ByKind      map[string]int `json:"by_kind"` // of Faults
	StateDigest string         `json:"state_digest"`
	Rounds      []*RoundReport `json:"rounds"`
	Differences int            `json:"differences"` // rounds with Wrong
	Seconds     float64        `json:"seconds"`
	Sent        Sent           `json:"sent"`
	Error       string         `json:"error,omitempty"`
}

// RoundReport is the result of one cluster.
type RoundReport struct {
	Round int `json:"round"`
	Schedule
	Missed      []string `json:"missed,omitempty"`
	Generations int      `json:"generations"`
	StateDigest string   `json:"state_digest"`
	Seconds     float64  `json:"seconds"`
	Wrong       []string `json:"wrong,omitempty"` // differences from the undisturbed run, and leaks
}

// countFaults adds the faults of a round to the report.
func (c *chaos) countFaults(r *RoundReport, report *local.Report) {
	injected := map[string]bool{}
	for _, f := range report.Faults {
		injected[f.Fault] = f.Missed == ""
	}
	for _, spec := range r.Faults {
		if !injected[spec] {
			r.Missed = append(r.Missed, spec)
			c.report.Missed++
			continue
		}
		c.report.Faults++
		f, _ := parseFault(spec) // it was parsed before it was injected
		c.report.ByKind[f.kind+":"+f.target]++
	}
}

// String returns the line of the log for a round.
func (r *RoundReport) String() string {
	result, cluster := "same bits", ""
	if len(r.Wrong) > 0 {
		result = "WRONG"
	}
	if r.MachineSize > 0 {
		cluster = fmt.Sprintf(" on machines of %d", r.MachineSize)
	}
	if r.OnePass {
		cluster += ", in one pass"
	}
	if r.Exact24 {
		cluster += ", exact24"
	}
	if r.Program {
		cluster += ", a program"
	}
	if r.Towers {
		cluster += " with a table and a joint loss"
	}
	if r.S3 {
		cluster += ", S3"
	}
	if r.RingTransport != "" {
		cluster += ", over " + r.RingTransport
	}
	if r.Clear {
		cluster += ", gradients in clear"
	}
	return fmt.Sprintf("round %d: %d workers%s; %s: %d generations, %.1f s, %s",
		r.Round, r.Workers, cluster, strings.Join(r.Faults, " "), r.Generations, r.Seconds, result)
}

// Print writes the report for people.
func (r *Report) Print(w io.Writer) error {
	fmt.Fprintf(w, "seed %d: %d faults in %d clusters (%d more had no target), %.0f s\n",
		r.Seed, r.Faults, len(r.Rounds), r.Missed, r.Seconds)
	fmt.Fprintln(w, r.Sent)
	var kinds []string
	for kind, n := range r.ByKind {
		kinds = append(kinds, fmt.Sprintf("%s %d", kind, n))
	}
	slices.Sort(kinds)
	_, err := fmt.Fprintf(w, "%s\nstate digest %s; %d differences\n",
		strings.Join(kinds, ", "), r.StateDigest, r.Differences)
	return err
}
