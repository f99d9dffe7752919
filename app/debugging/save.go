package debugging

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"strconv"
	"strings"
	"time"

	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/internal/atomicfile"
	"github.com/ringleader-dev/ringleader/internal/numerics"
	"github.com/ringleader-dev/ringleader/internal/place"
	"github.com/ringleader-dev/ringleader/internal/printable"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/job/hostprobe"
	"github.com/ringleader-dev/ringleader/job/project"
)

// checkSaveTarget refuses a place that is in use, where one more checkpoint could change what a
// name means.
func (s *Session) checkSaveTarget(ctx context.Context, q Question) error {
	store, err := s.Opener.Stores.OpenStore(ctx, q.Save)
	if err != nil {
		return err
	}
	defer store.Close()
	if strings.HasPrefix(store.URL()+"/", strings.TrimSuffix(q.Run.Store.URL(), "/")+"/") {
		return refuse("it lies in the run's store; expected a new or empty directory elsewhere")
	}
	files, err := store.List(ctx, "")
	if err != nil && !errors.Is(err, checkpoints.ErrNotExist) {
		return open.WithStoreCode(err)
	}
	if len(files) > 0 {
		return refuse("it contains %s; expected a new or empty directory", files[0].Name)
	}
	return nil
}

// saveState writes a state as a checkpoint that needs nothing from the run's store, and returns its
// URL. The trainer must still be open, because it supplies the frozen tensors.
func (s *Session) saveState(ctx context.Context, t *trainer, q Question, st *checkpoints.State) (string, error) {
	store, err := s.Opener.Stores.OpenStore(ctx, q.Save)
	if err != nil {
		return "", err
	}
	defer store.Close()
	spec, err := job.Canonical(s.Job)
	if err != nil {
		return "", err
	}
	w := &s.Job.What
	if w.Program.Stream {
		err = copyObjects(ctx, q.Run.Store, store, fmt.Sprintf("%s/%s", checkpoints.PartsFolder, w.Digest()))
	}
	if archive := cmp.Or(w.Program.Archive, s.files.Archive); err == nil && archive != "" {
		err = copyObjects(ctx, q.Run.Store, store, project.NameCopy(archive))
	}
	if err != nil {
		return "", err
	}
	manifest := checkpoints.Manifest{
		Numerics: cmp.Or(q.Run.Numerics, numerics.OfJob(t.class, true)),
		Inputs:   t.source.Model().Inputs,
		Gathered: w.Gathers(),
		Volatile: checkpoints.Volatile{Program: q.Version, Time: time.Now().UTC()},
	}
	if q.Run.HostProbe != "" {
		manifest.Libraries = map[string]string{hostprobe.ManifestKey: q.Run.HostProbe}
	}
	dir, err := checkpoints.Write(ctx, store, "", st, spec, manifest)
	if err == nil && s.files.Archive != "" {
		origin := checkpoints.Origin{Run: checkpoints.FirstRun, Job: w.Digest().String(), Files: project.RecordInStore(s.files)}
		err = checkpoints.WriteOrigin(ctx, store, dir, origin)
	}
	if err != nil {
		return "", err
	}
	return open.JoinURL(store.URL(), dir), errors.Join(checkpoints.Verify(ctx, store, dir)...)
}

// copyObjects copies the objects whose names begin with prefix.
func copyObjects(ctx context.Context, from, to checkpoints.Store, prefix string) error {
	files, err := from.List(ctx, prefix)
	if err != nil {
		return err
	}
	for _, f := range files {
		content, err := checkpoints.ReadObject(ctx, from, f.Name, f.Size)
		if err != nil {
			return err
		}
		if err := writeAsPrivately(ctx, from, to, f.Name, content); err != nil {
			return err
		}
	}
	return nil
}

// writeAsPrivately writes the copy of an object. Between folders, it keeps the permissions, since
// an archive may have private files.
func writeAsPrivately(ctx context.Context, from, to checkpoints.Store, name string, content []byte) error {
	source, target := place.Of(from.URL()).Join(name), place.Of(to.URL()).Join(name)
	info, err := os.Stat(source.String())
	if err != nil || !source.IsFolder() || !target.IsFolder() {
		return checkpoints.WriteObject(ctx, to, name, content, false)
	}
	if err := atomicfile.MkdirAll(target.Parent().String(), 0o777); err != nil {
		return err
	}
	return atomicfile.WriteFile(target.String(), content, info.Mode().Perm())
}

// formatForkCommand returns a command that trains the repaired program from the state in saved.
func formatForkCommand(spec *job.Spec, saved string) string {
	p := &spec.What.Program
	dir := strings.TrimRight(saved, "/") + "-fork"
	if strings.Contains(dir, "://") {
		dir = path.Base(dir)
	}
	words := []string{"ringleader", "local", "--resume", saved, "--fork", "--dir", dir}
	switch {
	case p.Archive != "": // the run does not record where its project came from
		words = append(words, "YOUR_JOB_FILE")
	case p.Script:
		var config struct{ Args []string }
		_ = json.Unmarshal([]byte(p.Config), &config) // a script may have no arguments
		words[1] = "run"
		if spec.How.Python != "" {
			words = append(words, "--set", "how.python="+spec.How.Python)
		}
		words = append(words, "--nproc", strconv.Itoa(max(p.Processes, 1)), p.File)
		words = append(words, config.Args...)
	default: // without its stored source, the job reads the file again
		words = append(words, "--allow-programs", "--set", "what.program.source=")
	}
	return printable.Command(words)
}

// printNextStep says how to train past the step.
func (x *Explanation) printNextStep(w io.Writer) {
	if x.Saved == "" {
		fmt.Fprintf(w, "\nto train past step %d, repeat this command with --save DIR before you repair anything\n", x.Step)
		return
	}
	fmt.Fprintf(w, "\nsaved the state before step %d; repair the data or the program, and then continue with:\n  %s\n",
		x.Step, printable.Escape(x.ForkCommand))
	if strings.HasPrefix(x.ForkCommand, "ringleader run ") {
		fmt.Fprintln(w, "if the original command had other --set flags, add them before the script")
	}
}
