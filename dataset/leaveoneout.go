package dataset

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// LeaveOneOutDir has all actions of each user of a leave-one-out split. The files in SequencesDir
// end before the user's second last positive. Only OpenWithTargets loads users from this folder, so
// no other reader can see a target.
const LeaveOneOutDir = "leave_one_out"

// leaveOneOutVersion is the version of data sets with this split. Programs that do not know the
// split refuse the version.
const leaveOneOutVersion = 3

// HasLeaveOneOut tells whether the targets are each user's last two positives, and not the actions
// after the cut.
func (m *Meta) HasLeaveOneOut() bool { return len(m.LeaveOneOut) > 0 }

// layoutVersion returns the lowest version that can describe the data set.
func (m *Meta) layoutVersion() int {
	if m.HasLeaveOneOut() {
		return leaveOneOutVersion
	}
	if m.Ranking != nil && m.Ranking.Archive != nil {
		return archiveVersion
	}
	if m.rankerTables() != nil {
		return tablesVersion
	}
	return Version
}

// CountBeforeTargets returns how many of a user's actions train in a leave-one-out split: those
// before the second last positive. A user without such actions has no targets and trains with all.
func (m *Meta) CountBeforeTargets(s *Sequence) int {
	positives := 0
	for i := len(s.Action) - 1; i > 0; i-- {
		if m.Positive[s.Action[i]] {
			if positives++; positives == 2 {
				return i
			}
		}
	}
	return len(s.Action)
}

// UserWithTargets stores all actions of a user for a leave-one-out evaluation. Call it for every
// user or for none, and give User only the actions that Meta.CountBeforeTargets counts. The times
// must differ, because models and evaluations find the order of actions from their times.
func (w *Writer) UserWithTargets(s Sequence) error {
	if w.withTargets == nil {
		dir := filepath.Join(w.dir, LeaveOneOutDir)
		if err := os.MkdirAll(filepath.Join(dir, SequencesDir), 0o777); err != nil {
			return fmt.Errorf("write data set: %w", err)
		}
		w.withTargets = &Writer{dir: dir, meta: w.meta, partActions: w.partActions}
	}
	return w.withTargets.User(s)
}

// describeLeaveOneOut lists the files with targets, if the folder has any.
func (m *Meta) describeLeaveOneOut(ctx context.Context, dir string) error {
	files, err := describeSequenceFiles(filepath.Join(dir, LeaveOneOutDir))
	if m.LeaveOneOut = nil; err != nil || len(files) == 0 {
		return err
	}
	for i := range files {
		files[i].Name = LeaveOneOutDir + "/" + files[i].Name
	}
	s, err := surveySequences(ctx, Dir(dir), m, files)
	if err != nil {
		return err
	}
	if len(s.problems) > 0 {
		return s.problems[0]
	}
	m.LeaveOneOut = s.found.Files
	return nil
}

func (m *Meta) validateLeaveOneOut() error {
	if !m.HasLeaveOneOut() {
		return nil
	}
	users := 0
	for _, f := range m.LeaveOneOut {
		if name, ok := strings.CutPrefix(f.Name, LeaveOneOutDir+"/"); !ok || !isSequenceFile(name) {
			return fmt.Errorf("%q: want %s/%s/part-*.parquet", f.Name, LeaveOneOutDir, SequencesDir)
		}
		if err := f.validate(); err != nil {
			return err
		}
		users += f.Users
	}
	switch {
	case users != m.Users:
		return fmt.Errorf("the files have %d users: want %d", users, m.Users)
	case m.Holdout != 0 || m.CutMS != m.LastMS:
		return fmt.Errorf("holdout %g, cut_ms %d: want 0 and last_ms %d, because all of %s trains",
			m.Holdout, m.CutMS, m.LastMS, SequencesDir)
	}
	return nil
}

// OpenWithTargets opens the users of a leave-one-out split with all their actions, as a separate
// data set with the same Meta and the same numbers of users and items. All users of d must be
// loaded. The caller closes the result before d.
func (d *Dataset) OpenWithTargets(ctx context.Context) (*Dataset, error) {
	if !d.meta.HasLeaveOneOut() {
		return nil, fmt.Errorf("open targets of %s: the data set has no leave-one-out split", d.src.URL())
	}
	all, err := openMeta(ctx, d.src, d.cacheDir, d.meta)
	if err != nil {
		return nil, err
	}
	all.setFiles(d.meta.LeaveOneOut)
	if err = all.LoadAll(ctx); err == nil {
		err = d.compareWithTargets(all)
	}
	if err != nil {
		return nil, errors.Join(err, all.Close())
	}
	return all, nil
}

// compareWithTargets checks that no user of d has a target. Another program may have written the
// files.
func (d *Dataset) compareWithTargets(all *Dataset) error {
	for u := range d.meta.Users {
		trained, whole := d.Actions(u), all.Actions(u)
		n := d.meta.CountBeforeTargets(&whole)
		if d.UserHash(u) != all.UserHash(u) || !slices.Equal(trained.Item, whole.Item[:n]) {
			return fmt.Errorf("data set %s: user %q: want the actions of %s up to the second last positive",
				d.src.URL(), d.User(u).ID, LeaveOneOutDir)
		}
	}
	return nil
}

// checkLeaveOneOut reads the files with targets, and compares them with dataset.json.
func checkLeaveOneOut(ctx context.Context, src Source, m *Meta) error {
	s, err := surveySequences(ctx, src, m, m.LeaveOneOut)
	if err != nil {
		return err
	}
	if len(s.problems) > 0 {
		return s.problems[0]
	}
	for i, f := range m.LeaveOneOut {
		if err := checkContent(f, s.found.Files[i]); err != nil {
			return err
		}
	}
	return nil
}
