package job

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/ringleader-dev/ringleader/internal/place"
	"github.com/ringleader-dev/ringleader/job/internal/check"
)

// StoreID is the part of how.store that the coordinators replace with the id of the job.
const StoreID = "{id}"

var storePart = regexp.MustCompile(`\{[a-z]+\}`)

// NameStore replaces {name}, {key} and {id} in how.store, so that each job has a store of its own.
// Programs that do not know the id yet pass StoreID. The error is a *FieldError if there is no key
// or id, or if a name cannot be part of a path or URL.
func (s *Spec) NameStore(key, id string) (err error) {
	names := map[string]string{"{name}": s.Name, "{key}": key, StoreID: id}
	refuse := func(format string, args ...any) {
		err = &FieldError{"how.store", fmt.Sprintf(format, args...)}
	}
	store := storePart.ReplaceAllStringFunc(s.How.Store, func(part string) string {
		name, known := names[part]
		switch {
		case !known:
			refuse("contains %s; allowed: {name}, {key}, {id}", check.ClipText(part))
		case name == "":
			refuse("contains %s, and the job has no %s", part, strings.Trim(part, "{}"))
		case name == part:
		case name == "." || name == ".." || strings.ContainsAny(name, `/\%?#{}`):
			refuse(`contains %s, which is %q; want a name without / \ %% ? # { }`, part, check.ClipText(name))
		}
		return name
	})
	if err == nil {
		s.How.Store = store
	}
	return err
}

// CheckStores returns an error unless stores of jobs can lie below this folder or URL. Other
// machines use it, too, so a folder needs its full path.
func CheckStores(base string) error {
	c := &checker{}
	c.checkPlace("stores", base, "s3://bucket/jobs")
	if errs := c.listErrors(); len(errs) > 0 {
		return errs[0]
	}
	if !place.IsAbsolute(base) {
		return &FieldError{"stores", fmt.Sprintf("is %q; want a full path, or a URL as in s3://bucket/jobs", check.ClipText(base))}
	}
	return nil
}
