package evaluation

import (
	"context"
	"errors"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/recommender/model"
)

// termsName names the score without towers, which the report shows beside the baselines. The
// model's lead over it is what the network adds.
const termsName = "terms_alone"

// rankWithTermsAlone ranks the catalogue with the terms, without a network. It chooses their
// weights anew, on the days on which a model without stored weights chooses them. It returns nil if
// there are too few users for that.
func rankWithTermsAlone(ctx context.Context, o Options, p *population) (_ *ranking, err error) {
	o.Terms, o.OpenTowers = nil, OpenZeroTowers
	e, err := openEmbedder(ctx, &o, 0)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, e.Close()) }()
	if err := e.setTerms(ctx, &o); err != nil || e.terms == nil {
		return nil, err
	}
	p.beginStage(&o, termsName)
	return e.rankMembers(ctx, p, o.Threads, nil)
}

// OpenZeroTowers returns towers that add 0 to every score. As Options.OpenTowers, it leaves the
// terms alone to rank the items.
func OpenZeroTowers(context.Context) (model.Towers, error) { return zeroTowers{}, nil }

type zeroTowers struct{}

func (zeroTowers) Dim() int     { return 1 }
func (zeroTowers) Close() error { return nil }

func (zeroTowers) Users(_ *dataset.Batch, out []float32) error {
	clear(out)
	return nil
}

func (zeroTowers) Items(_ context.Context, out []float32) error {
	clear(out)
	return nil
}
