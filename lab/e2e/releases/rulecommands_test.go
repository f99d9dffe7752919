package releases

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore/runmodel"
)

// This file carries out the commands of TestRulesOfRuns. Only local runs are interrupted or killed.

// prepare puts the inputs of a command in place, and returns the arguments that describe its job.
func (w *realWorld) prepare(c runmodel.Command, in runmodel.Inputs) []string {
	w.commands++
	w.shared.writeFile(".inputs", fmt.Sprint(in.Examples, in.Labels, w.commands))
	source := filepath.Join(w.dir, "source-"+c.Source)
	noError(w.T, os.RemoveAll(source))
	if in.Source != 0 {
		noError(w.T, os.CopyFS(source, os.DirFS(filepath.Join(w.shared.dir, fmt.Sprint(w.kind, in.Source), "store"))))
	}
	args := []string{
		filepath.Join(w.shared.dir, string(w.kind)+".yaml"), "--set=how.store=" + w.storeURL,
		fmt.Sprint("--set=how.checkpoint.keep_best=", c.KeepBest), fmt.Sprint("--set=how.stop_at=", c.StopAt),
	}
	if c.Longer {
		args = append(args, fmt.Sprint("--set=what.steps=", runmodel.MoreSteps))
	}
	if c.FromScratch {
		args = append(args, "--from-scratch")
	}
	switch c.Start {
	case runmodel.Fork:
		args = append(args, "--fork", "--resume", source)
	case runmodel.StartFrom:
		args = append(args, "--start-from", source)
	case runmodel.OwnStore:
		args = append(args, "--resume", w.storeURL)
	case runmodel.OwnSource:
		args = append(args, "--start-from", w.storeURL)
	}
	return args
}

var (
	startLine       = regexp.MustCompile(`started at step (\d+)`)
	commitLine      = regexp.MustCompile(`committed: (step-\d+-\w+)`)
	interruptedLine = regexp.MustCompile(`interrupted; the last checkpoint .* at step (\d+)`)
)

func findStep(line *regexp.Regexp, output string) (step int, found bool) {
	match := line.FindStringSubmatch(output)
	if match == nil {
		return 0, false
	}
	step, _ = strconv.Atoi(match[1])
	return step, true
}

func (w *realWorld) Train(c runmodel.Command, in runmodel.Inputs, d runmodel.Denial) (got runmodel.Outcome) {
	w.shared.denier.deny(d)
	defer w.shared.denier.deny(runmodel.Denial{})
	args := w.prepare(c, in)
	if d.Archived != "" {
		args = append(args, "--set=how.deadlines.store=10s")
	}
	before := w.readOrigins()
	if runmodel.IsKey(c.Name) {
		got.Notes, got.Final = w.submit(c, args)
	} else {
		got.Notes, got.Final = w.trainLocally(c, args)
	}
	w.Logf("%v:\n%s", c, got.Notes)
	step, hasStarted := findStep(startLine, got.Notes)
	if !hasStarted {
		return runmodel.Outcome{Refusal: got.Notes}
	}
	got.FirstStep = step
	got.Output = fmt.Sprint(w.commands)
	for _, match := range commitLine.FindAllStringSubmatch(got.Notes, -1) {
		got.Written = append(got.Written, match[1])
	}
	// A command that is stopped does not report its last checkpoints.
	for dir, origin := range w.readOrigins() {
		if old, existed := before[dir]; !existed || old != origin {
			got.Written = append(got.Written, dir)
		}
	}
	slices.Sort(got.Written)
	return got
}

// readOrigins returns the bytes of each checkpoint's origin, only to see which a command touches.
// It removes the origin of a checkpoint that a kill has left unfinished: if another run completed
// that checkpoint, it would also belong to the killed run, which has never reported it.
func (w *realWorld) readOrigins() map[string]string {
	found, err := checkpoints.List(w.Context(), w.store, "")
	noError(w.T, err)
	origins := map[string]string{}
	for _, f := range found {
		name := path.Join(f.Dir, checkpoints.OriginName)
		if !f.Committed {
			noError(w.T, w.store.Delete(w.Context(), name))
			continue
		}
		text, _ := checkpoints.ReadObject(w.Context(), w.store, name, checkpoints.MaxOrigin)
		origins[f.Dir] = string(text)
	}
	return origins
}

// submit trains a job on the cluster. Its worker exits afterwards, so that no deletion is still
// under way when the model looks at the store.
func (w *realWorld) submit(c runmodel.Command, args []string) (output, final string) {
	if w.stopCluster == nil {
		if _, err := os.Stat(filepath.Join(w.dir, "token")); err != nil {
			w.writeFile("token", w.runCommand("token new"))
		}
		w.stopCluster = w.startCoordinator()
	}
	ctx, cancel := context.WithTimeout(w.Context(), limit)
	defer cancel()
	worker := w.newCommand(ctx, w.describeWorker(""))
	noError(w.T, worker.Start())
	out, failure := w.newCommand(ctx, "job submit --wait --key "+c.Name, args...).CombinedOutput()
	noError(w.T, worker.Process.Signal(syscall.SIGTERM))
	_ = worker.Wait() // the signal may come before the worker handles it
	if failure != nil {
		_, _ = w.tryCommand("job delete", c.Name) // a worker may have refused the job
		return string(out), ""
	}
	final = w.export(c.Name)
	// A pruned job still reports its result, with a warning that it cannot be exported any more.
	commits := commitLine.FindAllStringSubmatch(string(out), -1)
	if final == "" && len(commits) > 0 && strings.Contains(string(out), "it was pruned") {
		final = commits[len(commits)-1][1]
	}
	return string(out), final
}

// trainLocally runs `local`. To end it early, a fault freezes its worker between two checkpoints.
func (w *realWorld) trainLocally(c runmodel.Command, args []string) (output, final string) {
	if c.Ending == runmodel.Finish {
		return w.runLocal(c, args)
	}
	output, final = w.runLocal(c, append(args, fmt.Sprintf("--fault=pause:worker:0@%d:1m", c.After*runmodel.Period+1)))
	if !startLine.MatchString(output) && strings.Contains(output, "pause:worker") {
		return w.runLocal(c, args) // the command does not train that step
	}
	// The worker may reach its last step before it handles the signal. Repeating tells the result.
	if step, found := findStep(interruptedLine, output); found && (step >= runmodel.Steps-runmodel.Period || step == c.StopAt) {
		repeated, final := w.runLocal(c, slices.DeleteFunc(args, func(arg string) bool { return arg == "--from-scratch" }))
		return output + repeated, final
	}
	return output, final
}

func (w *realWorld) runLocal(c runmodel.Command, args []string) (output, final string) {
	ctx, cancel := context.WithTimeout(w.Context(), limit)
	defer cancel()
	cmd := w.newCommand(ctx, "local --lanes 1 --json report.json --dir "+c.Name, args...)
	stderr, err := cmd.StderrPipe()
	noError(w.T, err)
	noError(w.T, cmd.Start())
	isStopped := false
	for lines := bufio.NewScanner(stderr); lines.Scan(); {
		output += lines.Text() + "\n"
		if isStopped || !strings.Contains(output, "\nfault pause:") || !startLine.MatchString(output) {
			continue
		}
		isStopped = true
		if c.Ending == runmodel.Kill {
			killTree(cmd.Process.Pid)
		} else {
			noError(w.T, cmd.Process.Signal(syscall.SIGTERM))
		}
	}
	if cmd.Wait() != nil {
		return output, ""
	}
	var report struct{ Checkpoint string }
	noError(w.T, json.Unmarshal([]byte(w.readFile("report.json")), &report))
	return output, path.Base(report.Checkpoint)
}

// killTree kills a process and its descendants, none of which gets to react to another one's end.
func killTree(pid int) {
	_ = syscall.Kill(pid, syscall.SIGSTOP) // it may have ended
	lists, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", pid))
	for _, list := range lists {
		children, _ := os.ReadFile(list)
		for word := range strings.FieldsSeq(string(children)) {
			if child, err := strconv.Atoi(word); err == nil {
				killTree(child)
			}
		}
	}
	_ = syscall.Kill(pid, syscall.SIGKILL)
}
