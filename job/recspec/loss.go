package recspec

import (
	"slices"

	"github.com/ringleader-dev/ringleader/job/internal/check"
)

// Loss is the objective.
type Loss struct {
	// dense_all_action_exact, dense_all_action, all_action, sasrec, next
	Objective string `yaml:"objective" json:"objective"`
	Weights   string `yaml:"weights" json:"weights"` // positions, pairs or tokens
	// weight of a user's newest position: one (like every other position) or equal (as much as all
	// other positions together). Parse replaces auto by one of them.
	NewestWeight string `yaml:"newest_weight" json:"newest_weight"`
	// random positions of each user, for dense_all_action; 0 for the other objectives
	Positions   int     `yaml:"positions" json:"positions"`
	HorizonDays float64 `yaml:"horizon_days" json:"horizon_days"` // K
	LogQ        string  `yaml:"logq" json:"logq"`                 // on, off, corrected
	// a training window is as long as the user's history allows
	FullWindows bool `yaml:"full_windows" json:"full_windows,omitzero"`
	// a training window ends before a pause of at least this length, if its user has one
	PauseHours float64 `yaml:"pause_hours" json:"pause_hours,omitzero"`
}

// Negatives is the size of a shard's pool of negatives.
type Negatives struct {
	InBatch int `yaml:"in_batch" json:"in_batch"` // draws from the items of the step's users
	Random  int `yaml:"random" json:"random"`     // uniform draws from the catalogue
	// a user's own positives stay negatives if less than this share of the draws would be left
	MinUnmasked float64 `yaml:"min_unmasked" json:"min_unmasked,omitzero"`
}

// Objectives lists the allowed values of what.loss.objective.
func Objectives() []string {
	return []string{"dense_all_action_exact", "dense_all_action", "all_action", "sasrec", "next"}
}

// CheckLoss reports the problems of what.loss and what.negatives, given what.model.window and
// what.users_per_shard.
func CheckLoss(c *check.Checker, l *Loss, n *Negatives, window, usersPerShard int) {
	l.checkObjective(c, window)
	c.CheckNumber("what.loss.horizon_days",
		l.HorizonDays, l.HorizonDays > 0 && l.HorizonDays <= 3650, "more than 0, at most 3650")
	c.CheckNumber("what.loss.pause_hours", l.PauseHours, l.PauseHours >= 0 && l.PauseHours <= 8760, "0 to 8760")
	c.CheckNumber("what.negatives.min_unmasked", n.MinUnmasked, n.MinUnmasked >= 0 && n.MinUnmasked <= 1, "0 to 1")
	c.CheckChoice("what.loss.logq", l.LogQ, "on", "off", "corrected")
	c.CheckInt("what.negatives.in_batch", int64(n.InBatch), 0, 1<<20)
	c.CheckInt("what.negatives.random", int64(n.Random), 0, 1<<20)
	if n.InBatch > 0 && usersPerShard == 1 {
		c.AddError("what.negatives.in_batch",
			"is %d with what.users_per_shard 1; want 0, or shards of at least 2 users, "+
				"because in-batch negatives are positives of a shard's other users", n.InBatch)
	}
	if n.InBatch == 0 && n.Random == 0 {
		c.AddError("what.negatives", "has in_batch 0 and random 0; want at least one negative, "+
			"because the loss compares positives with negatives")
	}
}

func (l *Loss) trainsEveryPosition() bool {
	return l.Objective == "dense_all_action_exact" || l.Objective == "sasrec"
}

// checkObjective also refuses fields that have no effect on the objective.
func (l *Loss) checkObjective(c *check.Checker, window int) {
	c.CheckChoice("what.loss.objective", l.Objective, Objectives()...)
	c.CheckChoice("what.loss.weights", l.Weights, "positions", "pairs", "tokens")
	if l.NewestWeight != "one" && l.NewestWeight != "equal" {
		c.AddError("what.loss.newest_weight", "is %q; allowed: one, equal, and in a job file auto", check.ClipText(l.NewestWeight))
	}
	if !slices.Contains(Objectives(), l.Objective) {
		return
	}
	if l.Weights == "pairs" && l.Objective != "dense_all_action_exact" {
		c.AddError("what.loss.weights", "is \"pairs\"; want positions for the objective %s, "+
			"whose positions all have the same number of targets", l.Objective)
	}
	if l.NewestWeight == "equal" && !l.trainsEveryPosition() {
		c.AddError("what.loss.newest_weight",
			"is \"equal\"; want one for the objective %s, which does not train every position of a user", l.Objective)
	}
	if l.Objective == "dense_all_action" {
		c.CheckInt("what.loss.positions", int64(l.Positions), 1, int64(max(window, 1)))
	} else if l.Positions != 0 {
		c.AddError("what.loss.positions",
			"is %d; want 0 for the objective %s, because only dense_all_action draws positions",
			l.Positions, l.Objective)
	}
}
