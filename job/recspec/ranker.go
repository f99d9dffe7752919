package recspec

import (
	"github.com/ringleader-dev/ringleader/job/internal/check"
)

// TaskRank is the value of what.task for the real-time ranking model. The other value is empty: the
// model of users' and items' embeddings, PinnerFormer.
const TaskRank = "rank"

// Values of what.ranker.
const (
	NoUserVector = "none"

	TowerNone        = "none"
	TowerMean        = "mean"
	TowerTransformer = "transformer"
	TowerTransAct    = "transact"
)

// Ranker are the sizes and switches of the real-time ranking model.
type Ranker struct {
	// representation of users that the data set has for each request, such as pinnersage; or none
	User string `yaml:"user" json:"user"`
	Past int    `yaml:"past" json:"past"` // P, the user's last actions before a request
	// soft counts of past actions that resemble the candidate
	Match bool `yaml:"match" json:"match"`
	// network over the past actions: none, mean, transformer, transact
	Tower  string `yaml:"tower" json:"tower"`
	Width  int    `yaml:"width" json:"width"`   // H of the tower
	Heads  int    `yaml:"heads" json:"heads"`   // of the tower's attention
	Layers int    `yaml:"layers" json:"layers"` // of the transformers
	// Training hides the actions of a random time before each request, up to this number of hours.
	MaskHours float64 `yaml:"mask_hours" json:"mask_hours"`
	Cross     int     `yaml:"cross" json:"cross"`     // cross layers (DCN v2)
	Hidden    int     `yaml:"hidden" json:"hidden"`   // width of the first layer behind them
	Dropout   float64 `yaml:"dropout" json:"dropout"` // [0, 1)
	// FollowRates adds to each logit how far the last known day's rate was from its mean.
	FollowRates bool `yaml:"follow_rates" json:"follow_rates,omitzero"`
	// Encoding is the packed dataset.Encoding of the ranker that this job forks or starts from.
	// Submitting the job fills it in. It follows from that checkpoint, and is no part of the
	// digest.
	Encoding string `yaml:"encoding" json:"encoding,omitempty"`
}

// DefaultRanker returns the ranker of a job file that changes nothing.
func DefaultRanker() Ranker {
	return Ranker{
		User: "pinnersage", Past: 100, Match: true, Tower: TowerMean, Width: 32, Heads: 2, Layers: 2,
		Cross: 2, Hidden: 128, Dropout: .1,
	}
}

// Check reports the problems of what.ranker.
func (r *Ranker) Check(c *check.Checker) {
	if r.User == "" || len(r.User) > 100 || !check.IsPrintable(r.User) {
		c.AddError("what.ranker.user", "is %q; want the name of a user vector of the data set, or none",
			check.ClipText(r.User))
	}
	c.CheckInt("what.ranker.past", int64(r.Past), 1, 1<<13)
	c.CheckChoice("what.ranker.tower", r.Tower, TowerNone, TowerMean, TowerTransformer, TowerTransAct)
	c.CheckInt("what.ranker.width", int64(r.Width), 1, 1<<13)
	c.CheckInt("what.ranker.heads", int64(r.Heads), 1, 1<<8)
	c.CheckInt("what.ranker.layers", int64(r.Layers), 1, 64)
	c.CheckNumber("what.ranker.mask_hours",
		r.MaskHours, r.MaskHours >= 0 && r.MaskHours <= 24*365, "0 (no mask) to 8760")
	c.CheckInt("what.ranker.cross", int64(r.Cross), 0, 16)
	c.CheckInt("what.ranker.hidden", int64(r.Hidden), 2, 1<<13)
	c.CheckNumber("what.ranker.dropout", r.Dropout, r.Dropout >= 0 && r.Dropout < 1, "at least 0, less than 1")
	if r.Heads > 0 && r.Width > 0 && r.Width%r.Heads != 0 {
		c.AddError("what.ranker.heads", "is %d; want a divisor of what.ranker.width, which is %d", r.Heads, r.Width)
	}
}
