package evaluation

import (
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/recommender/scoring"
)

// catalogues remembers the catalogues of one data set, by their times. An evaluation needs the same
// one to choose the terms and to rank with them, both with and without the towers. A nil map
// remembers nothing.
type catalogues map[int64]*scoring.Catalogue

// fit is scoring.NewCatalogue. The caller must not change the result.
func (known catalogues) fit(d *dataset.Dataset, atMS int64) (*scoring.Catalogue, error) {
	atMS = scoring.FindPresent(d, atMS)
	if c := known[atMS]; c != nil {
		return c, nil
	}
	c, err := scoring.NewCatalogue(d, atMS)
	if known != nil {
		known[atMS] = c
	}
	return c, err
}

// fitEASE returns the model of the baseline ease_decayed_90d.
func (o *Options) fitEASE(atMS int64) (*scoring.Related, error) {
	if c := o.catalogues[atMS]; c != nil && !o.CountAllUsers {
		return c.Related, nil
	}
	return scoring.FitRelatedFrom(o.Data, o.firstCounted(o.Data), atMS)
}
