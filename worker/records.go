package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"path"
	"sync/atomic"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/job/hostprobe"
	"github.com/ringleader-dev/ringleader/job/project"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
	"github.com/ringleader-dev/ringleader/worker/saver"
)

// checkpointRecords adds to a generation's checkpoints, and to their store, all that is not the
// state. The saver calls it.
type checkpointRecords struct {
	as          *assignment
	replica     *replica
	cfg         *Config
	end         *jobEnd
	inheritance *inheritance
	curves      interface {
		storeUpTo(context.Context, ringleader.Step) error
	}
	reports interface {
		findReport(ringleader.Step) *rpcpb.Evaluated
	}

	result atomic.Pointer[checkpoints.End] // for the final checkpoint
	// The leader has said that the last evaluation has passed. Only rank 0 knows that by itself.
	hasPassed atomic.Bool
}

// inherited returns what completeStore has taken over from a resumed run, or nil.
func (c *checkpointRecords) inherited() *rpcpb.Inheritance { return c.inheritance.found }

// annotateCheckpoint implements saver.Config.Annotate. The curves precede the manifest, so a stored
// checkpoint has stored curves. An outage fails the attempt, which the saver repeats. If the store
// keeps failing only for the curves, the checkpoint is worth more than they are.
func (c *checkpointRecords) annotateCheckpoint(ctx context.Context, store checkpoints.Store, dir string, final bool) error {
	if err := c.writeOrigin(ctx, store, dir, final); err != nil {
		return err
	}
	step, _ := checkpoints.StepOfDir(dir)
	err := c.curves.storeUpTo(ctx, step)
	if errors.Is(err, checkpoints.ErrUnavailable) {
		return fmt.Errorf("store curves: %w (%w)", err, saver.ErrDispensable)
	} else if err != nil {
		c.cfg.Log.Warn("a checkpoint is stored without its curves", "job", c.as.JobId, "step", step, "error", err)
	}
	return nil
}

// writeOrigin records the run in the checkpoint in dir.
func (c *checkpointRecords) writeOrigin(ctx context.Context, store checkpoints.Store, dir string, final bool) error {
	if c.as.origin == nil {
		return nil
	}
	origin := *c.as.origin
	origin.Files = project.RecordInStore(project.DecodeRecord(c.as.StoredFiles))
	step, _ := checkpoints.StepOfDir(dir)
	origin.LastAgreement = min(c.replica.agreement.ofState.Load(), int64(step))
	if end := c.result.Load(); final && end != nil {
		origin.End = new(*end)
		origin.End.Failed = c.mayFailEvaluation(dir)
	}
	return checkpoints.WriteOrigin(ctx, store, dir, origin)
}

// mayFailEvaluation reports whether a required evaluation of the final checkpoint has failed, or
// may have as far as this member knows.
func (c *checkpointRecords) mayFailEvaluation(dir string) bool {
	if !c.as.spec.How.Evaluate.Required {
		return false
	}
	if c.as.rank != 0 {
		return !c.hasPassed.Load()
	}
	step, _ := checkpoints.StepOfDir(dir)
	return c.reports.findReport(step).GetError() != ""
}

// completeStore implements saver.Config.Complete.
func (c *checkpointRecords) completeStore(ctx context.Context, store checkpoints.Store) error {
	if err := c.replica.dataFiles.recordOnce(ctx, store, max(c.as.runNumber(), checkpoints.FirstRun)); err != nil {
		c.cfg.Log.Warn("record the program's data files", "job", c.as.JobId, "error", err)
	}
	if err := c.copyProject(ctx, store); err != nil {
		return err
	}
	return c.inheritance.inheritOnce(ctx, store)
}

// copyProject gives the job's store a copy of its uploaded project or stored files, without which
// no checkpoint could be exported after the cluster is gone. A checkpoint is worth more than the
// copy, so an archive that cannot be read is only logged.
func (c *checkpointRecords) copyProject(ctx context.Context, store checkpoints.Store) error {
	archive := cmp.Or(c.as.spec.What.Program.Archive, c.as.StoredFiles.GetArchive())
	if archive == "" {
		return nil
	}
	name := project.NameCopy(archive)
	// Without the permission to list objects, S3 answers "access denied" for a missing one.
	if _, err := store.Stat(ctx, name); !errors.Is(err, checkpoints.ErrNotExist) && !errors.Is(err, checkpoints.ErrDenied) {
		return err
	}
	content, err := c.readArchive(ctx, archive)
	if err != nil {
		c.cfg.Log.Warn("the store gets no copy of the project", "job", c.as.JobId, "error", err)
		return nil
	}
	return checkpoints.WriteObject(ctx, store, name, content, false)
}

func (c *checkpointRecords) readArchive(ctx context.Context, url string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, c.as.storeLimit())
	defer cancel()
	folder, name := path.Split(url)
	store, err := c.cfg.OpenStore(ctx, folder)
	if err != nil {
		return nil, err
	}
	defer store.Close()
	return checkpoints.ReadObject(ctx, store, name, project.MaxArchive)
}

// addResults implements saver.Config.AddResults. Unlike other reports, that of a checkpoint is
// repeated until a leader has it.
func (c *checkpointRecords) addResults(m *rpcpb.ManifestWritten) {
	m.Evaluated = c.reports.findReport(ringleader.Step(m.Checkpoint.Step))
	m.Inheritance = c.inherited()
	if why := c.end.stopped.Load(); why != nil && m.Checkpoint.Final {
		m.Stopped = *why
	} else if m.Checkpoint.Final {
		_, m.Stopped = c.replica.FindStop()
	}
}

// listLibraries implements saver.Config.Libraries.
func (c *checkpointRecords) listLibraries() map[string]string {
	probe := c.replica.source.Model().HostProbe
	if probe == "" {
		return c.cfg.Libraries
	}
	libraries := map[string]string{hostprobe.ManifestKey: probe}
	maps.Copy(libraries, c.cfg.Libraries)
	return libraries
}

// noteUnshared implements saver.Config.Missed.
func (c *checkpointRecords) noteUnshared(rank int) {
	cfg, other := c.cfg, c.as.Members[rank]
	c.replica.note(fmt.Sprintf("how.store %s is not shared: worker %s on %s does not see the files that worker %s at %s has written. "+
		"It writes them again, so only its machine has whole checkpoints; want a disk that all machines have mounted, or s3://",
		c.as.spec.How.Store, cfg.ID, cfg.Host, other.WorkerId, other.Address))
}

// recordEnd keeps the result of a replica that has reached the job's last step.
func (c *checkpointRecords) recordEnd() {
	r := c.replica
	end := &checkpoints.End{Complete: c.end.stopped.Load() != nil || r.StateStep() >= r.LastStep(0)}
	if r.lossStep > 0 && r.lossStep == r.StateStep() && !math.IsNaN(r.loss) && !math.IsInf(r.loss, 0) {
		end.Loss = new(r.loss)
	}
	c.result.Store(end)
}
