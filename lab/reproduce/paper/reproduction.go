// Package paper compares trainings with the tables of the PinnerFormer paper. It knows the
// arms of each table and the published values, and decides whether the published order was found
// again. Package lab/reproduce trains the arms of Tables, and gives their runs to Judge.
//
// # What is compared
//
// Absolute values on another data set are not comparable, so the order is reproduced: every pair of
// arms with different published values is a claim. All arms of a table have the same steps, users a
// step, negatives and seeds. An arm is the base job with some fields changed.
//
// # Intervals
//
// Each arm is trained with several seeds, and every run is evaluated on the same users. A resample
// draws users and, independently, seeds, both with replacement, and takes the mean. The interval
// reaches from the 2.5th to the 97.5th percentile of 1000 resamples. A difference between arms is
// resampled with the same users and the same seeds for both arms. Resampling a few seeds
// underestimates their spread (for three seeds, it finds two thirds of the variance). So the means
// of the seeds are first moved apart by the factor sqrt(n/(n-1)).
//
// # Verdicts
//
// A claim held if its interval is above 0 and its difference is positive with every seed. It did
// not hold if both are below 0. Otherwise, and with fewer than two seeds, the verdict is that it
// cannot be told. There is no correction for the number of claims: among 20 claims about equal
// arms, about one would be said to have held or not to have held by chance, or fewer, since the
// seeds must agree.
//
// Coverage is a figure of a run, not of a user. A claim about coverage held if every run of one arm
// is above every run of the other. With three seeds, this happens by chance once in 20 times; with
// fewer seeds the claim cannot be told.
package paper

import (
	"fmt"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/job"
)

// Table is a table of the paper in the form in which it is run here.
type Table struct {
	Name    string  `json:"name"`
	Title   string  `json:"title"`
	Note    string  `json:"note"`    // differences from the paper's table
	Arms    []Arm   `json:"arms"`    // in the order of the paper
	Claims  []Claim `json:"claims"`  // the largest published difference first
	Skipped []Skip  `json:"skipped"` // arms that are impossible with this data set
}

// Arm is one variant of the training, or of the use of a trained model.
type Arm struct {
	Name      string   `json:"name"`
	Set       []string `json:"set"`                 // fields that differ from the base job
	Paper     *Value   `json:"paper,omitempty"`     // nil if the paper has no such arm
	Staleness string   `json:"staleness,omitempty"` // daily or realtime; empty means once
}

// Value is a published result.
type Value struct {
	Recall   float64 `json:"recall_at_10"`
	Coverage float64 `json:"coverage,omitempty"` // 0 if it was not published
}

// Skip is an arm that is left out, with the reason.
type Skip struct {
	Arm string `json:"arm"`
	Why string `json:"why"`
}

// Claim says that the sum of some arms is larger than the sum of others.
type Claim struct {
	Text string   `json:"text"`
	More []string `json:"more"`
	Less []string `json:"less"`
	// published difference; 0 if the paper gives only the order, or if Ours is set
	Paper    float64 `json:"paper,omitempty"`
	Ours     bool    `json:"ours,omitempty"` // a question of this project, not a claim of the paper
	Coverage bool    `json:"coverage,omitempty"`
}

// Columns says which optional columns a data set has.
type Columns struct{ Surface, Duration bool }

// builders lists the tables in the order in which they are run.
var builders = []struct {
	name  string
	build func(base *job.What, has Columns) Table
}{
	{"objectives", objectivesTable}, {"negatives", negativesTable}, {"features", featuresTable},
	{"staleness", stalenessTable}, {"capacity", capacityTable},
}

// allTables is the name that stands for all tables.
const allTables = "all"

// Names returns the names of the tables, and "all".
func Names() []string {
	var names []string
	for _, b := range builders {
		names = append(names, b.name)
	}
	return append(names, allTables)
}

// Known checks a name of a table, or several names separated by commas.
func Known(names string) error {
	for name := range strings.SplitSeq(names, ",") {
		if !slices.Contains(Names(), name) {
			return fmt.Errorf("table %q: allowed: %s, or several separated by commas",
				name, strings.Join(Names(), ", "))
		}
	}
	return nil
}

// Tables returns the named tables, for a complete base job on a data set with these columns.
func Tables(names string, base *job.What, has Columns) ([]Table, error) {
	if err := Known(names); err != nil {
		return nil, err
	}
	wanted := strings.Split(names, ",")
	var tables []Table
	for _, b := range builders {
		if !slices.Contains(wanted, b.name) && !slices.Contains(wanted, allTables) {
			continue
		}
		t := b.build(base, has)
		t.Name = b.name
		t.Claims = slices.Concat(publishedClaims(t.Arms), t.Claims)
		tables = append(tables, t)
	}
	return tables, nil
}

// Only removes all arms except the given ones, and the claims about removed arms.
func (t *Table) Only(arms []string) error {
	known := t.armNames()
	for _, name := range arms {
		if !slices.Contains(known, name) {
			return fmt.Errorf("arm %q of table %s: allowed: %s", name, t.Name, strings.Join(known, ", "))
		}
	}
	gone := func(name string) bool { return !slices.Contains(arms, name) }
	t.Arms = slices.DeleteFunc(t.Arms, func(a Arm) bool { return gone(a.Name) })
	t.Claims = slices.DeleteFunc(t.Claims, func(c Claim) bool {
		return slices.ContainsFunc(slices.Concat(c.More, c.Less), gone)
	})
	return nil
}

func (t *Table) armNames() []string {
	var names []string
	for _, a := range t.Arms {
		names = append(names, a.Name)
	}
	return names
}
