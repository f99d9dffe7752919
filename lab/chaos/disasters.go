package chaos

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/cluster/local"
	"github.com/ringleader-dev/ringleader/coordinator"
)

// The kinds of disasterForms.
const (
	kindDamage  = "damage"
	kindRestore = "restore"
	kindRewind  = "rewind"
)

// addSavings returns the faults of a run that begins after a step, with an earlier twin for each
// fault that turns the coordinators' state back. The twin saves the state to return to.
func addSavings(faults []fault, first ringleader.Step) []fault {
	var savings []fault
	for _, f := range faults {
		if f.kind == kindRestore || f.kind == kindRewind {
			f.isSaving = true
			f.step = (first + f.step + 1) / 2
			savings = append(savings, f)
		}
	}
	all := slices.Concat(savings, faults)
	slices.SortStableFunc(all, func(a, b fault) int { return cmp.Compare(a.step, b.step) })
	return all
}

// saveCoordinators takes the backup, or the snapshot of all disks, to which a fault will return.
func (i *injector) saveCoordinators(ctx context.Context, c *local.Cluster, f fault) error {
	dir, err := os.MkdirTemp(c.DataDir(""), "saved-")
	if err != nil {
		return err
	}
	i.saved[f.spec] = dir
	if f.kind == kindRestore {
		var backup []byte
		// A backup fails if the leader changes meanwhile.
		err := local.Poll(ctx, local.StartLimit, "a backup", func(ctx context.Context) (bool, error) {
			var failed error
			backup, failed = c.Client.BackUp(ctx)
			return failed == nil, nil
		})
		if err != nil {
			return err
		}
		return os.WriteFile(filepath.Join(dir, "backup"), backup, 0o600)
	}
	// Signals fail only for a process that has ended, whose files do not change either.
	for _, p := range c.Coordinators {
		_ = p.Signal(syscall.SIGSTOP)
		defer p.Signal(syscall.SIGCONT)
	}
	for _, p := range c.Coordinators {
		if err := os.CopyFS(filepath.Join(dir, p.Name), os.DirFS(c.DataDir(p.Name))); err != nil {
			return err
		}
	}
	return nil
}

// turnBackCoordinators kills all coordinators, and starts them again with what saveCoordinators has
// saved. It returns when all of them vote.
func (i *injector) turnBackCoordinators(ctx context.Context, c *local.Cluster, f fault) error {
	saved := i.saved[f.spec]
	for _, p := range c.Coordinators {
		if err := p.Kill(); err != nil && !errors.Is(err, os.ErrProcessDone) {
			return err
		}
		if err := os.RemoveAll(c.DataDir(p.Name)); err != nil {
			return err
		}
		if f.kind == kindRewind {
			if err := os.CopyFS(c.DataDir(p.Name), os.DirFS(filepath.Join(saved, p.Name))); err != nil {
				return err
			}
		}
	}
	if f.kind == kindRestore {
		backup, err := os.ReadFile(filepath.Join(saved, "backup"))
		if err != nil {
			return err
		}
		i.beforeRestore = maps.Clone(i.saved)
		restored := c.Coordinators[int(f.step)%len(c.Coordinators)]
		if err := coordinator.RestoreDir(c.DataDir(restored.Name), bytes.NewReader(backup)); err != nil {
			return err
		}
	}
	for _, p := range c.Coordinators {
		if err := c.Replace(p); err != nil {
			return err
		}
	}
	for _, p := range c.Coordinators {
		if _, err := awaitVoter(ctx, c, p); err != nil {
			return err
		}
	}
	if f.kind == kindRewind && i.beforeRestore[f.spec] != "" {
		return undoRestore(c)
	}
	return nil
}

// undoRestore does what the manual asks of an operator who returns to a cluster that a restore has
// replaced. Workers never do that by themselves.
func undoRestore(c *local.Cluster) error {
	for _, p := range c.Workers {
		if err := os.RemoveAll(filepath.Join(c.DataDir(p.Name), "cluster.json")); err != nil {
			return err
		}
	}
	return nil
}

// damageDisk kills a coordinator, damages one of its files, and starts it again. At an even step,
// the file is one of its log. The coordinator must have lost nothing, or else refuse to start. It
// then gets an empty directory, as its message advises.
func (i *injector) damageDisk(ctx context.Context, c *local.Cluster, target *local.Process, f fault) error {
	if len(c.Coordinators) == 1 {
		return fmt.Errorf("no other coordinator has a copy of its log: %w", errNoTarget)
	}
	index := slices.Index(c.Coordinators, target)
	dir := c.DataDir(target.Name)
	id, err := awaitVoter(ctx, c, target)
	if err != nil {
		return err
	}
	if err := target.Kill(); err != nil {
		return err
	}
	stored, err := coordinator.BackUpDir(dir, io.Discard)
	if err != nil {
		return err
	}
	damage, err := damageFile(dir, f.step%2 == 0, rand.New(rand.NewPCG(f.placeSeed(), stored)))
	if err != nil {
		return err
	}
	i.plan.Show.Note(damage)
	readable, backupErr := coordinator.BackUpDir(dir, io.Discard)

	if err := c.Replace(target); err != nil {
		return err
	}
	target = c.Coordinators[index]
	err = local.Poll(ctx, local.StartLimit, target.Name+" serves or has ended", func(ctx context.Context) (bool, error) {
		_, err := c.Client.ClusterAt(ctx, c.Addresses[index])
		return err == nil || !target.Alive(), nil
	})
	switch {
	case err != nil:
		return err
	case target.Alive() && (backupErr != nil || readable < stored):
		return errors.Join(fmt.Errorf("%s, and %s has started with %d of %d entries", damage, target.Name, readable, stored), backupErr)
	case target.Alive():
		return nil
	}
	refusal := local.Message{From: target, Ended: true}.CheckEnd()
	target.Dismissed = true
	if !strings.Contains(refusal.Error(), "part of the directory was lost") {
		return fmt.Errorf("%s, and no remedy is named: %w", damage, refusal)
	}
	return replaceDisk(ctx, c, target, id)
}

// damageFile damages a random used block of a directory in a random way, or its whole file, and
// says what it has done. With onlySegments, it chooses among the files that hold the log's entries.
func damageFile(dir string, onlySegments bool, random *rand.Rand) (damage string, err error) {
	const blockSize = 4096
	type block struct {
		path       string
		start, end int // of its bytes up to the last one that is not zero
	}
	var blocks []block
	err = filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || onlySegments && filepath.Ext(path) != ".wal" {
			return err
		}
		content, err := os.ReadFile(path)
		for start := 0; start < len(content); start += blockSize {
			if used := len(bytes.TrimRight(content[start:min(start+blockSize, len(content))], "\x00")); used > 0 {
				blocks = append(blocks, block{path, start, start + used})
			}
		}
		return err
	})
	if err != nil {
		return "", err
	}
	if len(blocks) == 0 {
		return "", fmt.Errorf("%s has no entry", dir)
	}
	b := blocks[random.IntN(len(blocks))]
	content, err := os.ReadFile(b.path)
	if err != nil {
		return "", err
	}
	at := b.start + random.IntN(b.end-b.start)
	switch random.IntN(4) {
	case 0:
		return b.path + " is removed", os.Remove(b.path)
	case 1:
		return fmt.Sprintf("%s is cut off at byte %d", b.path, at), os.Truncate(b.path, int64(at))
	case 2:
		clear(content[b.start:b.end])
		damage = fmt.Sprintf("the block at byte %d of %s is zeroed", b.start, b.path)
	default:
		content[at] ^= 1 << random.IntN(8)
		damage = fmt.Sprintf("a bit in byte %d of %s is flipped", at, b.path)
	}
	return damage, os.WriteFile(b.path, content, 0o600)
}
