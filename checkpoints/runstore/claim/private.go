package claim

import (
	"fmt"

	"github.com/ringleader-dev/ringleader/internal/place"
)

// checkPrivate refuses a submitter a place within one of Guard.Private, and a store around one,
// such as the folder of the token file. A --stores that lies in a private folder stays open.
func (g Guard) checkPrivate(named place.Place, u use) error {
	if !g.Limited || !named.IsFolder() {
		return nil
	}
	p, stores := named.Resolve(), g.Stores.Resolve()
	for _, path := range g.Private {
		private, err := place.FromHere(path)
		if path == "" || err != nil {
			continue
		}
		target, folder := private.Resolve(), private.Parent().Resolve() // private may be a link
		switch {
		case p.Within(target) && (!p.Within(stores) || !stores.Within(target)):
			return fmt.Errorf("%w: %s is private to a worker or coordinator; want a place outside of it", ErrForeign, private)
		case u == writing && (target.Within(p) || folder.Within(p)):
			return fmt.Errorf("%w: it contains %s, which is private to a worker or coordinator; want a folder of its own",
				ErrForeign, private)
		}
	}
	return nil
}
