package evaluation

import (
	"fmt"

	"github.com/ringleader-dev/ringleader/dataset"
)

// Protocol says which items are the targets.
type Protocol string

// Window takes the positives in the window after the cut. LastItem takes the last positive of each
// user, and the actions before it as the history. SecondLastItem takes the positive before the last
// one: it is for choosing settings without a look at the targets of LastItem.
//
// On a data set with a leave-one-out split, these two are the test and the validation of most
// published tables of next-item models. The tables leave the items of the history out of the
// ranking, so their HR@10 and NDCG@10 are those of NewOnly. On a data set that is split by time,
// only the held-out users are evaluated, so the task is a little harder.
//
// As in those tables, a user's last positive may be long before the end of the training data. So
// the model, its terms and the baselines know what other users did after it.
const (
	Window         Protocol = "window"
	LastItem       Protocol = "last-item"
	SecondLastItem Protocol = "second-last-item"
)

// ParseProtocol converts a name. An empty name is Window.
func ParseProtocol(name string) (Protocol, error) {
	switch p := Protocol(name); p {
	case "":
		return Window, nil
	case Window, LastItem, SecondLastItem:
		return p, nil
	}
	return "", fmt.Errorf("protocol %q: want %s or %s, or %s to choose settings", name, Window, LastItem, SecondLastItem)
}

// chooseProtocol checks a protocol against a data set's split, or returns the split's default.
func chooseProtocol(p Protocol, m *dataset.Meta) (Protocol, error) {
	switch {
	case m.HasLeaveOneOut() && p == "":
		return LastItem, nil
	case m.HasLeaveOneOut() && p == Window:
		return "", fmt.Errorf("protocol %s: data set %s has a leave-one-out split, and no actions after a cut: want %s or %s",
			p, m.Name, LastItem, SecondLastItem)
	}
	return ParseProtocol(string(p))
}

// describeTarget names the target of a protocol with one target for each user.
func (p Protocol) describeTarget() string {
	if p == SecondLastItem {
		return "second last positive"
	}
	return "last positive"
}
