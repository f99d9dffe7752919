package releases

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
)

// scripts are in testdata. Their hooks keep state, on which the weights depend.
var scripts = []string{"lightning_script", "transformers_script"}

const runLine = "run --nproc 2 --workers 1 --lanes 1 --set how.deadlines.hang=1m --set how.deadlines.assemble=3m"

// runScript returns what the hooks of a script have kept, which it prints after the training.
func (s *site) runScript(name, dir string, stopAt int) string {
	s.Helper()
	out := s.runCommand(fmt.Sprintf("%s --set how.stop_at=%d --dir %s/%s %[3]s/%[5]s.py", runLine, stopAt, here, dir, name))
	kept := regexp.MustCompile(`kept: \[.+\]`).FindString(out)
	if kept == "" && stopAt == 0 {
		s.Fatalf("the hooks of %s have kept nothing:\n%s", name, out)
	}
	return kept
}

// compareScript is TestReleasedBits for a script. The gang trains the job that the run has left.
func compareScript(old, today *site, name, python string) {
	train := func(s *site, dir string) string {
		return s.runScript(name, dir, 0) + ", digest " + s.runCommand("checkpoint digest", dir)
	}
	want := old.recallResult(python, runLine+name, func() string { return train(old, "old") })
	if got := train(today, "today"); got != want {
		today.Fatalf("%swas %s", got, want)
	}
	today.checkDigest(trainTogether(old, today, "today/job.yaml"), today.runCommand("checkpoint digest today"))
}

// recordScripts runs each script to its end in the folder NAME, and halfway in NAME-half.
func (s *site) recordScripts(r *record) {
	r.Printed = map[string]string{}
	for _, name := range scripts {
		r.Printed[name] = s.runScript(name, name, 0)
		s.runScript(name, name+"-half", halfway)
		for _, dir := range []string{name, name + "-half"} {
			r.Digests[dir] = s.runCommand("checkpoint digest", dir)
		}
	}
}

// resumeScript repeats the command of a run that the release has left halfway.
func (s *site) resumeScript(r *record, name string, sameClass bool) {
	s.Helper()
	rest := name + "-rest"
	noError(s.T, os.CopyFS(filepath.Join(s.dir, rest), os.DirFS(filepath.Join(s.dir, name+"-half"))))
	if got := s.runScript(name, rest, 0); got != r.Printed[name] {
		s.Errorf("%s has printed %q, was %q", name, got, r.Printed[name])
	}
	s.checkEnd(r, name, rest, sameClass)
}
