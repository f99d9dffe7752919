package checkpoints

import (
	"cmp"
	"context"
	"errors"
	"path"
	"reflect"
	"slices"

	"github.com/ringleader-dev/ringleader/internal/object"
	"github.com/ringleader-dev/ringleader/job"
)

// A directory is named after its state, so runs that reach the same state write the same
// checkpoint. It then belongs to each of them, and its origin lists them all.

// IsSameRun reports whether two origins belong to one run. The number alone cannot tell, because a
// run that has no checkpoint yet has not used up its number. A nil origin matches any first run.
func (o *Origin) IsSameRun(other *Origin) bool {
	if o.RunNumber() != other.RunNumber() {
		return false
	}
	if o == nil || other == nil {
		return true
	}
	if o.Job != "" && other.Job != "" && o.Job != other.Job {
		return false
	}
	if o.Source.State != "" && other.Source.State != "" {
		return o.Source.State == other.Source.State
	}
	return path.Base(o.Source.URL) == path.Base(other.Source.URL)
}

// IsShared reports whether more than one run has written the checkpoint, or may have.
func (o *Origin) IsShared() bool {
	return o != nil && (len(o.Others) > 0 || o.HadNone || o.HasUnlisted)
}

// ListWriters returns an origin for each known run that has written the checkpoint, the latest run
// first. The entry is nil for a first run that recorded none.
func (o *Origin) ListWriters() []*Origin {
	if o == nil {
		return []*Origin{nil}
	}
	latest := *o
	latest.Sharing = Sharing{}
	writers := []*Origin{&latest}
	for _, other := range o.Others {
		writers = append(writers, &other)
	}
	if o.HadNone {
		writers = append(writers, nil)
	}
	return writers
}

// FindFiles returns the stored files with which a run wrote the checkpoint. If run is nil or no
// writer of it, they are those of the latest writer. o may be nil.
func (o *Origin) FindFiles(run *Origin) job.StoredFiles {
	if o == nil {
		return job.StoredFiles{}
	}
	for _, other := range o.Others {
		if run != nil && other.IsSameRun(run) {
			return other.Files
		}
	}
	return o.Files
}

// WriteOrigin records that the run of o has written the checkpoint in dir. Call it before the
// manifest is written. Other runs stay on record, and so does an earlier result of the same run.
func WriteOrigin(ctx context.Context, store Store, dir string, o Origin) error {
	writers, sharing, err := readWriters(ctx, store, dir)
	if err != nil {
		return err
	}
	o.Sharing = Sharing{}
	if o.End != nil {
		o.End = new(*o.End)
		o.End.Passed = !o.End.Failed
	}
	if i := slices.IndexFunc(writers, func(w Origin) bool { return w.IsSameRun(&o) }); i >= 0 {
		old := writers[i]
		o.Files = cmp.Or(old.Files, o.Files)
		if old.End != nil {
			end := *cmp.Or(o.End, old.End)
			end.Loss = cmp.Or(end.Loss, old.End.Loss)
			end.Complete = end.Complete || old.End.Complete
			end.Failed = end.Failed && old.End.Failed
			// A job that finds its run complete may not have evaluated it.
			end.Passed = old.End.Passed || old.End.Failed && !end.Failed
			o.End = &end
		}
		o.AgreedAt = cmp.Or(old.AgreedAt, o.AgreedAt)
		if reflect.DeepEqual(old.End, o.End) && old.AgreedAt == o.AgreedAt {
			return nil // a job that only confirms a checkpoint leaves it as it is
		}
		writers = slices.Delete(writers, i, i+1)
	}
	sharing.HadNone = sharing.HadNone && o.Run != FirstRun
	writers = slices.Insert(writers, 0, o)
	slices.SortStableFunc(writers, func(a, b Origin) int { return cmp.Compare(b.Run, a.Run) })
	file := writers[0]
	file.Sharing = sharing
	file.Others = writers[1:]
	text, err := file.Encode()
	for err == nil && len(text) > MaxOrigin && len(file.Others) > 0 {
		file.Others = file.Others[:len(file.Others)-1]
		file.HasUnlisted = true
		text, err = file.Encode()
	}
	if err != nil {
		return err
	}
	return WriteObject(ctx, store, joinPath(dir, OriginName), text, false)
}

// readWriters returns the recorded writers of the checkpoint in dir, and what else is known of
// those who have written it.
func readWriters(ctx context.Context, store Store, dir string) ([]Origin, Sharing, error) {
	var old *Origin
	unread := object.RetryDenied(ctx, func() (err error) {
		old, err = ReadOrigin(ctx, store, dir)
		return err
	})
	if old != nil {
		return append([]Origin{*old.ListWriters()[0]}, old.Others...), old.Sharing, nil
	}
	if unread != nil && !IsDamage(unread) && !errors.Is(unread, ErrDenied) {
		return nil, Sharing{}, unread
	}
	switch _, err := store.Stat(ctx, joinPath(dir, ManifestName)); {
	case errors.Is(err, ErrNotExist):
		return nil, Sharing{}, nil
	case err != nil && !errors.Is(err, ErrDenied):
		return nil, Sharing{}, err
	}
	return nil, Sharing{HadNone: unread == nil, HasUnlisted: unread != nil}, nil
}
