package claim

import (
	"errors"
	"fmt"
	"slices"

	"github.com/ringleader-dev/ringleader/internal/place"
)

// ErrForeign refuses a person the files of another person.
var ErrForeign = errors.New("not allowed")

// The folders below the coordinators' --stores that have no stores.
const (
	ProjectsFolder = "projects" // uploaded projects
	RecordsFolder  = "records"  // of archived jobs
)

// IsReserved reports whether a place lies in one of the coordinators' own folders below stores.
func IsReserved(p, stores place.Place) bool {
	return p.Within(stores.Join(ProjectsFolder)) || p.Within(stores.Join(RecordsFolder))
}

// Person is a caller, or the submitter of a job.
type Person struct {
	Name    string
	Limited bool   // a submitter's token. Administrators and the cluster's key may use any store
	Team    string // the queue of the token, if that queue shares its jobs
}

// MayRead reports whether the person may read and fork the jobs of a holder.
func (p Person) MayRead(h Holder) bool {
	return !p.Limited || h.Owner == p.Name || p.Team != "" && h.Queue == p.Team
}

// Found is the claim of the store at a place.
type Found struct {
	Claim
	Place   place.Place
	Damaged bool // the claim is empty
}

// CheckWriting returns an error unless a job of the person may write to the store.
func (f Found) CheckWriting(p Person) error {
	if !p.Limited || !f.Damaged && f.Owner == p.Name {
		return nil
	}
	return f.refuse(p)
}

// CheckReading returns an error unless the person may have the store's files. These may contain
// the weights of any ancestor.
func (f Found) CheckReading(p Person) error {
	if p.Limited && f.Damaged {
		return f.refuse(p)
	}
	if !p.MayRead(f.Holder) {
		return fmt.Errorf("%w; %s", f.refuse(p), AdviseSharing(f.Holder))
	}
	if i := slices.IndexFunc(f.Ancestors, func(h Holder) bool { return !p.MayRead(h) }); i >= 0 {
		return fmt.Errorf("%w: job %s in store %s began with a checkpoint that belongs to %q; the token is of %q",
			ErrForeign, f.Job, f.Place, f.Ancestors[i].Owner, p.Name)
	}
	return nil
}

// CheckForking returns an error unless a job of the person may begin with the store's files. An
// owner may always continue. The new job inherits the ancestors, so its files are no easier to get.
func (f Found) CheckForking(p Person) error {
	if f.CheckWriting(p) == nil {
		return nil
	}
	return f.CheckReading(p)
}

func (f Found) refuse(p Person) error {
	if f.Damaged {
		return fmt.Errorf("%w: %s is damaged, so the owner of the store is unknown; want an administrator to repair or remove the file",
			ErrForeign, f.Place.Join(FileName))
	}
	return fmt.Errorf("%w: store %s of job %.100s belongs to %.100q; the token is of %q", ErrForeign, f.Place, f.Job, f.Owner, p.Name)
}

// AdviseSharing says how the holder of a job can let others read and resume it.
func AdviseSharing(h Holder) string {
	const orCopy = "copy a checkpoint to a place outside of --stores"
	if h.Queue == "" {
		return "to share it, its owner can resume it in a queue with `queue set QUEUE --share`, or " + orCopy
	}
	return fmt.Sprintf("to share it, an administrator can run `queue set %.100q --share` and issue you a token for that queue, or its owner can %s", h.Queue, orCopy)
}

// AddAncestors returns the ancestors of an owner's store with more of them, each once.
func AddAncestors(owner string, ancestors []Holder, more ...Holder) []Holder {
	for _, h := range more {
		if h.Owner != owner && !slices.Contains(ancestors, h) {
			ancestors = append(slices.Clip(ancestors), h)
		}
	}
	return ancestors
}
