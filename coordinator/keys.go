package coordinator

import (
	"iter"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/ringleader-dev/ringleader/coordinator/state"
	"github.com/ringleader-dev/ringleader/job/sweep"
	"github.com/ringleader-dev/ringleader/proto/logpb"
)

// Keys of jobs and of sweeps belong to a person. A look-up finds the caller's own, or else the only
// one. If several other people have the key, the error names them.

// findByKey returns the job that a key names for a person, or nil.
func findByKey(v state.View, person, key string) (*logpb.Job, error) {
	owner, err := chooseOwner(v.JobsWithKey(key), person, key, "the id of the job")
	return v.JobOf(owner, key), err
}

// findSweepOwner returns the person whose sweep a key names for a person, unless that is given.
func findSweepOwner(v state.View, person, key, given string) (string, error) {
	if given != "" || key == "" {
		return given, nil
	}
	jobs := slices.DeleteFunc(slices.Collect(v.JobsWithKeyPrefix(key+":")), func(j *logpb.Job) bool { return sweep.Of(j.Key) != key })
	return chooseOwner(slices.Values(jobs), person, key, "one of them as the owner (--owner)")
}

func chooseOwner(jobs iter.Seq[*logpb.Job], person, key, want string) (string, error) {
	var owners []string
	for j := range jobs {
		owners = append(owners, j.Owner)
	}
	slices.Sort(owners)
	switch owners = slices.Compact(owners); {
	case len(owners) == 0 || slices.Contains(owners, person):
		return person, nil
	case len(owners) == 1:
		return owners[0], nil
	}
	return person, status.Errorf(codes.InvalidArgument, "several people have the key %.300q: %q; want %s",
		key, owners[:min(len(owners), 20)], want)
}
