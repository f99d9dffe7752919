package ranking

import (
	"fmt"
	"slices"

	"github.com/ringleader-dev/ringleader/dataset/impressions"
	"github.com/ringleader-dev/ringleader/internal/objection"
	"github.com/ringleader-dev/ringleader/recommender/evaluation/paired"
)

// Comparison compares the log loss of two rankers. Its own figures are summed over the labels, and
// its verdict is also worse if one label has lost clearly and markedly. The loss of a rare label
// would otherwise vanish in the noise of a common one.
type Comparison struct {
	paired.Comparison
	Labels []LabelComparison `json:"labels"`
	// Skipped has the labels on which neither ranker has trained.
	Skipped []string `json:"skipped_labels,omitempty"`
}

// LabelComparison is the comparison by one label.
type LabelComparison struct {
	Label string `json:"label"`
	paired.Comparison
	LabelledUsers int `json:"labelled_users"` // who have an impression with the label
}

const (
	// leastUsers is the number of users with a label below which "not worse" says nothing.
	leastUsers = 20
	// A label decides alone if its loss has clearly grown by more than this share. Two seeds of one
	// job differ by less, and so may a ranker that has gained on the other labels.
	leastLoss = .01
)

// CompareLosses compares two rankers on the labels that are not skipped.
func (p *Impressions) CompareLosses(s, old *Scores, isSkipped func(label int) bool) *Comparison {
	now, before := s.orLogits(s.LoggedLogits).Logits, old.orLogits(old.LoggedLogits).Logits
	c := &Comparison{}
	var judged []int
	for l, name := range p.Meta.Labels {
		if isSkipped(l) {
			c.Skipped = append(c.Skipped, name)
			continue
		}
		judged = append(judged, l)
		users, labelled := p.sumLosses(now, before, l)
		c.Labels = append(c.Labels, LabelComparison{name, *paired.Compare(paired.LogLoss, users), labelled})
	}
	users, _ := p.sumLosses(now, before, judged...)
	c.Comparison = *paired.Compare(paired.LogLoss, users)
	if slices.ContainsFunc(c.Labels, func(l LabelComparison) bool { return l.Interval[0] > leastLoss*l.Old }) {
		c.Verdict = paired.Worse
	}
	return c
}

// sumLosses returns the losses of some labels for each user for whom one is known, and counts the
// users who have one.
func (p *Impressions) sumLosses(now, before []float32, labels ...int) (users []paired.User, labelled int) {
	stride := len(p.Meta.Labels)
	lastLabelled := int32(-1)
	for i, bits := range p.Labels {
		if i == 0 || p.User[i] != p.User[i-1] {
			users = append(users, paired.User{})
		}
		u := &users[len(users)-1]
		weight := 0.0
		for _, l := range labels {
			if impressions.IsUnknown(bits, l) {
				continue
			}
			weight = 1
			u.New += crossEntropy(now[i*stride+l], bits>>l&1)
			u.Old += crossEntropy(before[i*stride+l], bits>>l&1)
			if bits>>l&1 == 1 && p.User[i] != lastLabelled {
				lastLabelled = p.User[i]
				labelled++
			}
		}
		u.Weight += weight
	}
	return slices.DeleteFunc(users, func(u paired.User) bool { return u.Weight == 0 }), labelled
}

// FindFewUsers objects to each label for which the comparison could not have shown a fault.
func (c *Comparison) FindFewUsers() (found []objection.Objection) {
	for _, l := range c.Labels {
		if l.LabelledUsers < leastUsers {
			found = append(found, objection.FewUsers.ObjectTo(l.Label,
				fmt.Sprintf("only %d users have this label on impressions whose label neither ranker has seen, and a comparison needs %d", l.LabelledUsers, leastUsers),
				"collect more days, and hold out all since the older ranker's data ended, with that time as --rank-cut"))
		}
	}
	return found
}

// FindNoUsers is FindFewUsers for a data set in which no held-out label is known yet.
func FindNoUsers(labels []string) []objection.Objection {
	var c Comparison
	for _, label := range labels {
		c.Labels = append(c.Labels, LabelComparison{Label: label})
	}
	return c.FindFewUsers()
}

// String returns the verdict, with a line for each of several labels.
func (c *Comparison) String() string {
	if len(c.Labels) == 1 && len(c.Skipped) == 0 {
		return c.Comparison.String()
	}
	text := fmt.Sprintf("The model is %s the old one.\nall labels: %s", c.DescribeVerdict(), c.DescribeFigures())
	for _, l := range c.Labels {
		text += fmt.Sprintf("\n%q: %s, of whom %d have it", l.Label, l.DescribeFigures(), l.LabelledUsers)
	}
	for _, label := range c.Skipped {
		text += fmt.Sprintf("\n%q: skipped, since neither ranker has trained on it", label)
	}
	return text
}
