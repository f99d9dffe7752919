package coordinator

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/coordinator/state"
	"github.com/ringleader-dev/ringleader/internal/identity"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/proto/logpb"
)

// Coordinators and workers can read all that lies below Config.Stores, and a submitter chooses the
// places that a job names. This file decides which of them are the submitter's own.

// errForeign refuses a submitter the files of another person.
var errForeign = errors.New("not allowed")

// reservedFolder is the folder below Config.Stores that has no stores, but uploaded projects.
const reservedFolder = "projects"

// cleanPlace returns one spelling for all URLs of a place: a path, or s3://BUCKET/PREFIX.
func cleanPlace(storeURL string) string {
	if rest, found := strings.CutPrefix(storeURL, "s3://"); found {
		return "s3://" + path.Clean(rest)
	}
	if u, err := url.Parse(storeURL); err == nil && u.Scheme == "file" {
		storeURL = u.Path
	}
	return path.Clean(storeURL)
}

// followLinks returns a clean place without symbolic links, as this machine sees it. The place need
// not exist.
func followLinks(place string) string {
	if !path.IsAbs(place) || place == "/" {
		return place
	}
	if target, err := filepath.EvalSymlinks(place); err == nil {
		return target
	}
	return path.Join(followLinks(path.Dir(place)), path.Base(place))
}

// isWithin reports whether a clean place is a folder, or lies below it.
func isWithin(place, folder string) bool {
	return place == folder || strings.HasPrefix(place, strings.TrimSuffix(folder, "/")+"/")
}

// storeMap has the jobs whose stores lie below Config.Stores.
type storeMap struct {
	view         state.View
	named, root  string     // Config.Stores, clean: as it is given, and without links
	reservedPath string     // of reservedFolder
	uses         []placeUse // by place
}

// placeUse says that a job has its store at a place.
type placeUse struct {
	place string
	job   *logpb.Job
}

// mapStores returns the map of the present jobs. Config.Stores is not empty.
func (c *Coordinator) mapStores() *storeMap {
	m := &storeMap{view: c.fsm.View(), named: cleanPlace(c.cfg.Stores)}
	m.root = followLinks(m.named)
	m.reservedPath = strings.TrimSuffix(m.root, "/") + "/" + reservedFolder
	for j := range m.view.Jobs() {
		for _, storeURL := range []string{j.Demand.Store, j.Demand.StorePlace} {
			if place := m.locate(storeURL); storeURL != "" && m.isBelow(place) {
				m.uses = append(m.uses, placeUse{place, j})
			}
		}
	}
	slices.SortStableFunc(m.uses, func(a, b placeUse) int { return strings.Compare(a.place, b.place) })
	return m
}

// locate returns the clean place of a URL. It follows only the links in Config.Stores itself, and
// so asks no file system.
func (m *storeMap) locate(storeURL string) string {
	place := cleanPlace(storeURL)
	if m.named != m.root && isWithin(place, m.named) {
		return path.Join(m.root, place[len(m.named):])
	}
	return place
}

func (m *storeMap) isBelow(place string) bool { return place != m.root && isWithin(place, m.root) }

// listUses returns the uses of a place, and with below those of the places below it, too.
func (m *storeMap) listUses(place string, below bool) (uses []placeUse) {
	i, _ := slices.BinarySearchFunc(m.uses, place, func(u placeUse, place string) int { return strings.Compare(u.place, place) })
	for ; i < len(m.uses) && strings.HasPrefix(m.uses[i].place, place); i++ {
		u := m.uses[i]
		// A place that is named after the id of its job was new. Later jobs there have no claim.
		first := m.view.Job(path.Base(u.place))
		if first != nil && first.Owner != u.job.Owner && m.locate(first.Demand.Store) == u.place {
			continue
		}
		if u.place == place || below && isWithin(u.place, place) {
			uses = append(uses, u)
		}
	}
	return uses
}

// listSources returns the uses of the stores in which a worker may find a checkpoint for the URL
// of a run or a checkpoint.
func (m *storeMap) listSources(runURL string) []placeUse {
	if runURL == "" {
		return nil
	}
	place := followLinks(m.locate(runURL))
	if checkpoints.IsDir(place) {
		place = place[:max(0, strings.LastIndexByte(place, '/'))]
	}
	return m.listUses(place, true)
}

// findForeign returns a job of another person among some uses, or among the jobs whose checkpoints
// these have begun with. It returns nil without such a job.
func (m *storeMap) findForeign(person string, uses []placeUse) *logpb.Job {
	seen := map[*logpb.Job]bool{}
	for i := 0; i < len(uses); i++ {
		j := uses[i].job
		if j.Owner != person {
			return j
		}
		if seen[j] {
			continue
		}
		seen[j] = true
		uses = append(uses, m.listSources(j.ResumeUrl)...)
		if spec, err := job.FromCanonical(j.Spec); err == nil { // an archived job has none
			uses = append(uses, m.listSources(spec.What.Start.From)...)
		}
	}
	return nil
}

// checkPlaces refuses a submitter an unpinned job that names the files of another person: a worker
// would read or write them with its own rights.
func (c *Coordinator) checkPlaces(ctx context.Context, spec *job.Spec, resumeURL string) error {
	caller := identity.CallerOf(ctx)
	if caller.Role != identity.Submitter || c.cfg.Stores == "" {
		return nil
	}
	m := c.mapStores()
	store := followLinks(m.locate(spec.How.Store))
	if isWithin(store, m.reservedPath) {
		return fmt.Errorf("how.store %s: %w: the folder %s of --stores has uploaded projects; want another store",
			spec.How.Store, errForeign, reservedFolder)
	}
	around := m.listUses(store, true)
	for above := store; m.isBelow(above); {
		above = above[:max(0, strings.LastIndexByte(above, '/'))]
		around = append(around, m.listUses(above, false)...)
	}
	for _, named := range []struct {
		field, url string
		uses       []placeUse
	}{
		{"how.store", spec.How.Store, around},
		{"resume", resumeURL, m.listSources(resumeURL)},
		{"what.start.from", spec.What.Start.From, m.listSources(spec.What.Start.From)},
	} {
		if j := m.findForeign(caller.Name, named.uses); j != nil {
			return fmt.Errorf("%s %s: %w: it reaches files of job %s, which belongs to %q; the token is of %s",
				named.field, named.url, errForeign, j.Id, j.Owner, caller)
		}
	}
	return nil
}
