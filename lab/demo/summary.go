package demo

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/ringleader-dev/ringleader/internal/atomicfile"
	"github.com/ringleader-dev/ringleader/recommender/evaluation"
)

// reportFile has what the summary leaves out.
const reportFile = "report.txt"

// writeReport stores the log of the import and the whole evaluation.
func (o *Options) writeReport(importLog []byte, r *evaluation.Report) error {
	var b bytes.Buffer
	fmt.Fprintf(&b, "== import\n%s\n== evaluation\n", importLog)
	if err := r.Print(&b); err != nil {
		return err
	}
	return atomicfile.WriteFile(filepath.Join(o.Dir, reportFile), b.Bytes(), 0o644)
}

// printSummary prints at most 25 lines.
func (o *Options) printSummary(r *Report) error {
	o.printHeading("summary")
	var b strings.Builder
	comparison := "DIFFERENT"
	if r.Equal {
		comparison = "equal, bit for bit"
	}
	fmt.Fprintf(&b, "state digest after %d steps\n  %d workers, with faults    %s\n  1 worker, without faults  %s   %s\n",
		r.Faulted.Steps, workers, r.Faulted.StateDigest, r.Undisturbed.StateDigest, comparison)
	fmt.Fprintf(&b, "\ntime from each fault to the next completed step\n")
	for _, f := range r.Faulted.Faults {
		if f.RecoverySeconds != nil {
			fmt.Fprintf(&b, "  %-22s %6.2f s\n", f.Fault, *f.RecoverySeconds)
		}
	}
	writeRecalls(&b, r.Evaluation)
	fmt.Fprintf(&b, "\n%.0f s in all. %s has all baselines and the method.\nTo see what the model recommends, in a browser:\n  %s serve %s --data %s\n",
		r.Seconds, o.nameFile(reportFile), o.Program, o.nameFile("faulted"), o.nameFile("data"))
	_, err := io.WriteString(o.Out, b.String())
	return err
}

// writeRecalls writes the model's Recall@10 beside that of its counts and of the best baseline.
func writeRecalls(b *strings.Builder, r *evaluation.Report) {
	fmt.Fprintf(b, "\nRecall@10 on the purchases of %d held-out households in the next %g days\n", r.Users, r.EvalDays)
	b.WriteString(r.FormatSummary("PinnerFormer with its learned counts"))
}

// nameFile returns a path in the demo's directory, relative if it lies below the working directory.
func (o *Options) nameFile(name string) string {
	path := filepath.Join(o.Dir, name)
	if here, err := os.Getwd(); err == nil {
		if short, err := filepath.Rel(here, path); err == nil && filepath.IsLocal(short) {
			return short
		}
	}
	return path
}
