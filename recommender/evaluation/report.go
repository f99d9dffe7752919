package evaluation

import (
	"fmt"
	"time"

	"github.com/ringleader-dev/ringleader/checkpoints/curves"
	"github.com/ringleader-dev/ringleader/recommender/evaluation/paired"
	"github.com/ringleader-dev/ringleader/recommender/scoring"
)

// Recall is the mean fraction of a user's targets among the 10 best items.
type Recall struct {
	RecallAt10 float64    `json:"recall_at_10"`
	Interval   [2]float64 `json:"interval"`  // 95 %, bootstrap over users
	Users      int        `json:"users"`     // number of users with targets
	Positives  int        `json:"positives"` // number of their targets
}

// Figures describes one ranking on one set of targets.
type Figures struct {
	Recall
	Coverage float64  `json:"coverage"` // P90 coverage@10, fraction of the catalogue
	Entropy  *float64 `json:"entropy_at_50,omitempty"`
}

// NewFigures describes the ranking without the user's history. The literature measures it by hits
// and gain.
type NewFigures struct {
	Figures
	// fraction of the users with at least one target among the 10 best
	HitRateAt10     float64    `json:"hit_rate_at_10"`
	HitRateInterval [2]float64 `json:"hit_rate_interval"` // 95 %, bootstrap over users
	// for distinct targets, divided by the gain of the best ranking
	NDCGAt10     float64    `json:"ndcg_at_10"`
	NDCGInterval [2]float64 `json:"ndcg_interval"`
}

// Result holds the figures for all targets and for new targets.
type Result struct {
	Figures
	NewOnly NewFigures `json:"new_only"`
	AtK     *AtK       `json:"at_k,omitempty"` // nil without Options.K
	// ModelMinus is set for a baseline that is compared with a model: how far the model is ahead.
	ModelMinus *Lead `json:"model_minus,omitempty"`
}

// Difference is the difference of two Recall@10 on the same users. Its interval comes from the
// differences of the users, so it is narrower than the intervals of the two recalls suggest: users
// who are easy for one ranking are easy for the other.
type Difference struct {
	RecallAt10 float64    `json:"recall_at_10"`
	Interval   [2]float64 `json:"interval"`
}

// Clear reports whether the interval excludes 0.
func (d Difference) Clear() bool { return d.Interval[0] > 0 || d.Interval[1] < 0 }

// Lead is a difference on all targets and on new targets.
type Lead struct {
	Difference
	NewOnly Difference `json:"new_only"`
}

// StaleResult is the recall of the model with regularly updated embeddings.
type StaleResult struct {
	Recall
	NewOnly   Recall `json:"new_only"`
	MinusOnce Lead   `json:"minus_once"` // how far this is ahead of embedding once, at the cut
}

// UserRecalls lists the recalls of the users, in the order of the data set: on all targets, and on
// new targets for the users that have any. The order depends only on the data set and MinHistory,
// so two models can be compared user by user.
type UserRecalls struct {
	All []float64 `json:"all"`
	New []float64 `json:"new_only"`
}

// Report is the result of an evaluation: the figures of the model and of the baselines.
type Report struct {
	Protocol   string   `json:"protocol"`
	Targets    Protocol `json:"targets"`
	Data       string   `json:"data"`
	DataDigest string   `json:"data_digest"`
	Job        string   `json:"job_digest"`
	Cut        string   `json:"cut"`
	EvalDays   float64  `json:"eval_days"`
	MinHistory int      `json:"min_history"`
	Items      int      `json:"items"`
	Result
	// the learned score with which the model ranks; nil if it ranks with the terms or the towers
	Score *scoring.Summary `json:"score,omitempty"`
	// terms of the model's score, or with Score of the row towers_with_terms; nil without terms
	Terms *scoring.Terms `json:"terms,omitempty"`
	// nil if no positive is left out, or if the data set does not keep its late actions
	Late *LateItems `json:"late_items,omitempty"`
	// features that are off because the data set lacks a column
	Notes     []string          `json:"notes,omitempty"`
	Baselines map[string]Result `json:"baselines,omitempty"`
	// Daily and Realtime; the figures of Once are in Result
	Staleness map[Staleness]StaleResult `json:"staleness,omitempty"`
	// set if Options.PerUser is set; includes Once
	PerUser map[Staleness]UserRecalls `json:"per_user,omitempty"`
	// Against compares the model with another one. Run leaves it to the caller.
	Against *paired.Comparison `json:"against,omitempty"`

	Losses []curves.StepLoss `json:"-"` // as in the options; only the HTML page shows them
}

const (
	targetsInWindow = "The users were held out from the training and are embedded at the cut. Recall@10 is the fraction of a user's targets in the window after the cut that are "
	targetsLast     = "The users %s and are embedded just before their %s, which is the target. Recall@10 is the fraction of the targets that are "
	protocol        = "among the 10 best items of the whole catalogue, averaged over users; equal scores count by expected rank. Intervals are 95 % bootstrap intervals over users. " +
		"\"New only\" leaves out all items that the user had before. HR@10 is the fraction of users with at least one new target among the 10 best items; NDCG@10 also counts " +
		"the places of the targets. A lead is clear if its interval excludes 0."
	// The next sentences are only true for data sets that are large enough to choose terms.
	withTerms   = " The model's score adds terms for items that follow on those of the user, and for popular items; their weights "
	onEarlier   = "were chosen on earlier targets."
	onOthers    = "were chosen on the targets of the training users in the same window."
	onSame      = "were chosen on a sample of the same targets."
	withModel   = "are stored with the model."
	towersAlone = " The row " + towersName + " is without these terms."
	termsAlone  = " The row " + termsName + " has only the terms, with weights that were chosen without the towers."

	withLearned  = " The model's score is learned from the actions up to the cut: a network weighs counts, and the towers have the weight %g (%g for new items)."
	learnedParts = " The rows " + countsName + " and " + towersName + " have one of these two parts."
	termsInstead = " The row " + withTermsName + " has the score of --score terms; its weights "

	tiedTargets = "%d of %d users have other actions at the same time as their target. The order of the item ids decides which of them is " +
		"the target, and the others are not in the history; `ringleader data import --split leave-one-out` keeps the order of the file"
)

func newReport(o *Options) *Report {
	m, text := o.Data.Meta(), targetsInWindow+protocol
	if o.Protocol != Window {
		users := "were held out from the training"
		if m.HasLeaveOneOut() {
			users = "were trained without their last two positives"
		}
		text = fmt.Sprintf(targetsLast, users, o.Protocol.describeTarget()) + protocol
	}
	return &Report{
		Protocol: text, Targets: o.Protocol, Data: m.Name, DataDigest: m.Digest, Job: o.Job.Digest().String(),
		Cut: time.UnixMilli(m.CutMS).UTC().Format(time.RFC3339), EvalDays: m.EvalDays, MinHistory: o.MinHistory, Items: m.Items, Losses: o.Losses,
	}
}
