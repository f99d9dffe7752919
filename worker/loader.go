package worker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/internal/objection"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/job/hostprobe"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
	"github.com/ringleader-dev/ringleader/worker/training"
)

// checkpointLoader gives a replica the state of the checkpoint that the generation resumes or
// forks, if the job may continue it.
type checkpointLoader struct {
	as      *assignment
	replica *replica
	open    storeOpener
	leader  leaderLink
	log     *slog.Logger
	hosts   interface {
		checkHostOfCheckpoint(*checkpoints.Manifest) error
	}
}

// loadCheckpoint loads and verifies the checkpoint that the generation resumes from. It reports a
// damaged checkpoint, so that the next generation resumes from an older one.
func (l *checkpointLoader) loadCheckpoint(ctx context.Context) error {
	as := l.as
	parent, dir := path.Split(as.ResumeUrl)
	store, err := l.open(ctx, strings.TrimSuffix(parent, "/"))
	if err != nil {
		return fmt.Errorf("open store %s: %w", parent, err)
	}
	defer store.Close()
	st, manifest, err := checkpoints.Load(ctx, store, dir)
	if err == nil && int64(st.Step) != as.ResumeStep {
		err = fmt.Errorf("it is at step %d, the generation resumes at %d", st.Step, as.ResumeStep)
	}
	if err == nil {
		l.noteOtherClass(manifest)
		if err := l.checkConfirmed(ctx, store, dir, l.isFork(st)); err != nil {
			return err
		}
	}
	if err == nil && !l.isFork(st) {
		if err := l.hosts.checkHostOfCheckpoint(manifest); err != nil {
			return err
		}
		l.noteOtherNumerics(ctx, store, dir, manifest)
		if err := l.checkResumedFiles(ctx, store, dir, manifest); err != nil {
			return err
		}
		return l.replica.LoadState(st)
	}
	if err == nil {
		if err = l.forkCheckpoint(ctx, store, dir, st, manifest); !isOutOfReach(err) && !checkpoints.IsDamage(err) {
			return err
		}
	}
	err = fmt.Errorf("load checkpoint %s: %w", as.ResumeUrl, err)
	if isOutOfReach(err) {
		return l.as.blameSelf(err) // the checkpoint may be good, and another worker may load it
	}
	if ctx.Err() == nil {
		l.leader.sendToLeader(&rpcpb.AttachRequest{Message: &rpcpb.AttachRequest_CheckpointUnusable{CheckpointUnusable: &rpcpb.CheckpointUnusable{
			JobId: as.JobId, Generation: as.Generation, ResumeUrl: as.ResumeUrl, Error: err.Error()}}})
	}
	return err
}

func isOutOfReach(err error) bool {
	return errors.Is(err, checkpoints.ErrUnavailable) || errors.Is(err, checkpoints.ErrDenied) || errors.Is(err, checkpoints.ErrRefused)
}

// checkConfirmed objects to continuing the checkpoint in dir if markUnconfirmed has marked it.
// Otherwise the replica takes over its last agreement, unless it is the source of a fork.
func (l *checkpointLoader) checkConfirmed(ctx context.Context, store checkpoints.Store, dir string, isFork bool) error {
	if !l.as.spec.What.HasProgram() {
		return nil
	}
	origin, err := checkpoints.ReadOrigin(ctx, store, dir)
	if errors.Is(err, checkpoints.ErrUnavailable) { // a damaged origin counts as none
		return l.as.blameSelf(err)
	}
	if origin != nil && !isFork {
		l.replica.agreement.ofState.Store(origin.LastAgreement)
	}
	if slices.ContainsFunc(origin.ListWriters(), func(w *checkpoints.Origin) bool { return w == nil || w.AgreedAt == 0 }) {
		return nil
	}
	found := objection.UnconfirmedSteps.Object(
		fmt.Sprintf("the checkpoint is at step %d, and the workers that trained it have differed since they agreed at step %d",
			l.as.ResumeStep, origin.AgreedAt),
		fmt.Sprintf("remove the cause, and then use a new --dir or --key, with --resume of a checkpoint up to step %d or with --from-scratch", origin.AgreedAt))
	if err := l.as.spec.What.Program.Waivers().Check(found); err != nil {
		return &training.JobError{Err: err}
	}
	return nil
}

// noteOtherClass adds a line to the job's history if it continues a checkpoint of another class.
// Later checkpoints name only the new class.
func (l *checkpointLoader) noteOtherClass(m *checkpoints.Manifest) {
	if m.Numerics != "" && !l.as.hasClassOf(m) {
		l.replica.note(fmt.Sprintf("the checkpoint of step %d is of numerics class %s, and the job continues in %s; "+
			"its last bits may differ from those of a run in one class", m.Step, m.Numerics, l.as.class))
	}
}

// noteOtherNumerics is noteOtherClass for what a program's class leaves out: its libraries, and the
// arithmetic of its host.
func (l *checkpointLoader) noteOtherNumerics(ctx context.Context, store checkpoints.Store, dir string, m *checkpoints.Manifest) {
	if !l.as.spec.What.HasProgram() {
		return
	}
	now := &l.as.spec.What.Program
	recorded := m.Libraries[hostprobe.ManifestKey]
	if recorded != l.as.HostProbe { // opening the program has compared that one
		for _, note := range hostprobe.ListNotes(l.replica.source.Model().HostProbe, recorded, "where the checkpoint was written", now.Host) {
			l.replica.note(note)
		}
	}
	text, err := checkpoints.ReadJob(ctx, store, dir, m)
	if err != nil {
		l.log.Warn("cannot compare the program's libraries with the checkpoint's", "job", l.as.JobId, "error", err)
		return
	}
	stored, _ := job.FromCanonical(text) // Go programs may store any JSON
	if was := stored.What.Program.Numerics; was != "" && was != now.Numerics {
		l.replica.note(fmt.Sprintf("the checkpoint of step %d has what.program.numerics %q, and the job continues with %q; "+
			"its last bits may differ from those of a run in one numerics class", m.Step, was, now.Numerics))
	}
}

// checkStoreMounted returns an error if the generation resumes from a checkpoint of its own store,
// and the store is empty. The store's disk is then probably not mounted on this machine. Without
// this check, the job would pass over all its checkpoints and begin again, on the wrong disk.
func checkStoreMounted(ctx context.Context, as *assignment, open storeOpener) error {
	url := as.spec.How.Store
	if from, _ := path.Split(as.ResumeUrl); len(as.Holders) > 0 || from != strings.TrimRight(url, "/")+"/" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, as.storeLimit())
	defer cancel()
	store, err := open(ctx, url)
	if err != nil {
		return fmt.Errorf("open store %s: %w", url, err)
	}
	defer store.Close()
	if found, err := checkpoints.List(ctx, store, ""); err != nil || len(found) > 0 {
		return nil // loadCheckpoint finds out whether the checkpoint is there
	}
	return fmt.Errorf("how.store %s is empty, but had checkpoints of this job; if its disk is not mounted, mount it; if they are lost, cancel the job and submit it again", url)
}
