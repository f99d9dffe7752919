package cluster

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/ringleader-dev/ringleader/backends"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/internal/atomicfile"
	"github.com/ringleader-dev/ringleader/job"
)

// A scheduler repeats one command until it succeeds. So a run continues in a directory in which the
// same command has run before, whenever that was killed.

// originFile has what describeOrigin returned when the run began, unless that was empty.
const originFile = ".origin"

// describeOrigin says where the first state of a run comes from. The job's digest does not.
func (o *Options) describeOrigin() string {
	if o.Resume == "" {
		return ""
	}
	return fmt.Sprintf("--resume %s --fork=%t\n", o.Resume, o.Fork)
}

// recordOrigin writes originFile into a directory that has no run yet.
func (p *Plan) recordOrigin() error {
	path := filepath.Join(p.Dir, originFile)
	if _, err := os.Stat(filepath.Join(p.Dir, backends.RunJob)); err == nil {
		return nil
	} else if p.Resume == "" {
		return os.RemoveAll(path)
	}
	return atomicfile.WriteFile(path, []byte(p.describeOrigin()), 0o666)
}

// ContinueRun changes the options if they repeat those of the run in Dir: Resume then names that
// run, if it has a checkpoint. The caller loads Job afterwards, and NewPlan refuses another one.
func (o *Options) ContinueRun(ctx context.Context, opener backends.Opener) error {
	text, err := os.ReadFile(filepath.Join(o.Dir, backends.RunJob))
	if err != nil {
		o.OwnsDir = o.OwnsDir || wasKilledAtStart(ctx, opener, o.Dir)
		return nil // claimDir says what is wrong with any other directory
	}
	before, err := job.FromCanonical(bytes.TrimSpace(text))
	// The directory of a checkpoint has a job too.
	_, errManifest := os.Stat(filepath.Join(o.Dir, checkpoints.ManifestName))
	origin, _ := os.ReadFile(filepath.Join(o.Dir, originFile))
	namesItself := len(origin) == 0 && containsRun(o.Dir, o.Resume) && containsRun(o.Resume, o.Dir)
	if err != nil || errManifest == nil || string(origin) != o.describeOrigin() && !namesItself {
		return nil
	}
	store := filepath.Join(o.Dir, backends.RunStore) // the directory may have moved
	if _, err := os.Stat(store); err != nil {
		store = before.How.Store
	}
	switch has, err := opener.HasCheckpoint(ctx, store); {
	case err != nil:
		return backends.WithStoreCode(fmt.Errorf("--dir %s: look for the checkpoints of its run: %w", o.Dir, err))
	case has && namesItself:
		return nil
	case has:
		o.Resume, o.Fork = o.Dir, false
		o.Notes = append(o.Notes, fmt.Sprintf("%s has a run of this job, which continues from its newest checkpoint", o.Dir))
	default:
		if o.OwnsDir = true; namesItself {
			o.Resume, o.Fork = "", false
		}
		o.Notes = append(o.Notes, fmt.Sprintf("the run in %s has no checkpoint, and begins again", o.Dir))
	}
	o.earlier = before.What.Digest()
	return nil
}

// wasKilledAtStart tells whether a directory has only what a run writes before its job.
func wasKilledAtStart(ctx context.Context, opener backends.Opener, dir string) bool {
	entries, _ := os.ReadDir(dir)
	isLocked := false
	for _, e := range entries {
		switch name := e.Name(); {
		case name == lockFile:
			isLocked = true
		case name == backends.RunStore:
			if has, err := opener.HasCheckpoint(ctx, filepath.Join(dir, name)); has || err != nil {
				return false
			}
		case name != originFile && !strings.HasPrefix(name, atomicfile.TempPrefix):
			return false
		}
	}
	return isLocked
}
