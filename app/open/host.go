package open

import (
	"context"
	"fmt"

	"github.com/ringleader-dev/ringleader/internal/objection"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/job/hostprobe"
	"github.com/ringleader-dev/ringleader/program"
)

// BlameHost completes the refusal of an opened job if this machine's CPU may be why the job differs
// from that of one of runs. The refusal and the program may be nil.
func (s Stores) BlameHost(ctx context.Context, refusal error, w job.What, opened *program.Description, runs ...string) error {
	if refusal == nil {
		return nil
	}
	for _, run := range runs {
		if cause := s.explainOtherData(ctx, w, opened, run); cause != "" {
			return fmt.Errorf("%w. %s", refusal, cause)
		}
	}
	return refusal
}

// blameHostAtStart is BlameHost for the outcome of followRule. A difference that shows only in the
// data sample is no error there, but begins a new run.
func (st Starter) blameHostAtStart(ctx context.Context, start Start, refusal error, w job.What, opened *program.Description, s *survey) (Start, error) {
	own := ""
	if candidates := s.listOwn(w); len(candidates) > 0 {
		own = candidates[0].url
	}
	if refusal == nil && !start.Continues {
		if cause := st.Opener.Stores.explainOtherData(ctx, w, opened, own); cause != "" {
			start.Warnings = append(start.Warnings, "the job's data differs from that of the run in its store. "+cause)
		}
	}
	return start, st.Opener.Stores.BlameHost(ctx, refusal, w, opened, own, s.Resume)
}

// objectToHost objects if this machine would train the rest of a run differently than the one that
// has written its checkpoint c. A user who has upgraded the libraries only gets the workers' note.
func (s Stores) objectToHost(ctx context.Context, w *job.What, opened *program.Description, c *Checkpoint) []objection.Objection {
	recorded := c.Manifest.Libraries[hostprobe.ManifestKey]
	found := objection.List(hostprobe.Check(w, opened.HostProbe, recorded, "where the run was trained"))
	if found == nil || !hostprobe.HaveSameLibraries(opened.HostProbe, recorded) {
		return nil
	}
	if origin, _ := s.ReadOrigin(ctx, c.URL); origin != nil && origin.End != nil && origin.End.Complete {
		return nil // no step is left
	}
	found[0].Remedy = "continue on that kind of machine; " + found[0].Remedy
	return found
}

// explainOtherData returns advice if a job and a run differ only in what their different CPUs have
// computed, or "".
func (s Stores) explainOtherData(ctx context.Context, w job.What, opened *program.Description, run string) string {
	if opened == nil || run == "" {
		return ""
	}
	c, err := s.PeekCheckpoint(ctx, run)
	if err != nil {
		return ""
	}
	// A different first gradient does not keep a run from continuing.
	w.Program.Numerics = c.Job.What.Program.Numerics
	recorded := c.Manifest.Libraries[hostprobe.ManifestKey]
	difference := hostprobe.Compare(opened.HostProbe, recorded, "where the run was trained")
	if difference == "" || !hostprobe.MayExplain(w, c.Job.What) {
		return ""
	}
	return fmt.Sprintf("%s: %s. Continue on that kind of machine, or here with `--resume %s --fork` and a new store or --dir; %s",
		hostprobe.Blame(opened.HostProbe, recorded), difference, c.URL, hostprobe.Advise(opened.HostProbe, recorded, w.Program.Host))
}
