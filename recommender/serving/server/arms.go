package server

import (
	"slices"
	"strings"
)

// A server has a Policy, and a ranker or none, for each arm of its experiment. Without an
// experiment it has one arm, which has no name.

// chooseArm sets a query's arm: the one that the request names, or else the user's own. A request
// without a user gets the control.
func (p *pool) chooseArm(q *query, r *Request) error {
	d := p.experiment
	switch {
	case d == nil && r.Arm != "":
		return badRequest("arm is %.100q: want none, because the server has no experiment", r.Arm)
	case d == nil:
	case r.Arm != "":
		if q.arm = slices.Index(d.ListArms(), r.Arm); q.arm < 0 {
			return badRequest("arm is %.100q: want one of %s", r.Arm, strings.Join(d.ListArms(), ", "))
		}
	case strings.TrimSpace(r.User) != "":
		q.arm, q.isAssigned = d.Assign(r.User), true
	}
	q.ranker, q.explore = p.rankers[q.arm], p.models.policies[q.arm].Explore
	return nil
}

// nameArm returns the empty text without an experiment.
func (p *pool) nameArm(arm int) string {
	if p.experiment == nil {
		return ""
	}
	return p.experiment.Arms[arm].Name
}

// hasRanker tells whether any arm has a ranker.
func hasRanker(rankers []*Model) bool {
	return slices.ContainsFunc(rankers, func(m *Model) bool { return m != nil })
}

// describeModels returns the attributes of a line in the log that names the models.
func (p *pool) describeModels() (attributes []any) {
	add := func(key string, m *Model) {
		if m != nil {
			attributes = append(attributes, key, m.Name, key+"_step", m.Step, key+"_state", m.State)
		}
	}
	if p.experiment != nil {
		attributes = append(attributes, "experiment", p.experiment.Name, "shares", p.shares)
	}
	add("model", p.models.finder)
	for arm, m := range p.models.rankers {
		add(strings.TrimSuffix("ranker_"+p.nameArm(arm), "_"), m)
	}
	return attributes
}
