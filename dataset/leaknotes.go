package dataset

import (
	"fmt"
	"slices"
	"strings"
)

// Leak is a way in which a ranker can read its labels from a data set.
type Leak struct {
	// Waiver names the objection that the user has waived. It is empty if an earlier version has
	// only warned.
	Waiver string `json:"waiver,omitempty"`
	Reason string `json:"reason"`
}

// leakPrefix begins the lines of Meta.Import in which earlier versions have stored their warnings.
const leakPrefix = "warning: "

// ListLeaks returns Meta.Leaks, or what a data set of an earlier version has in their place.
func (m *Meta) ListLeaks() []Leak {
	if m.Version >= archiveVersion {
		return slices.Clone(m.Leaks)
	}
	var leaks []Leak
	for _, line := range m.Import {
		if strings.HasPrefix(line, leakPrefix+"the log may have the labels: ") {
			leaks = append(leaks, Leak{Reason: strings.TrimPrefix(line, leakPrefix)})
		}
	}
	return leaks
}

// DescribeLeak returns a warning if a model that has trained up to a time knows the labels of the
// data set's requests. Otherwise it returns "".
func (m *Meta) DescribeLeak(name string, seenUntilMS int64) string {
	if seenUntilMS == 0 || seenUntilMS <= m.WindowStartMS() {
		return ""
	}
	return fmt.Sprintf("user vectors %q: the model was trained on actions after the cut, so its figures are too high. "+
		"It has seen actions up to %s, which are the labels of the requests from %s on; use a model of the import",
		name, FormatTime(seenUntilMS), FormatTime(m.WindowStartMS()))
}

// FindLeak returns DescribeLeak for the user vectors with a name. A data set of version 2 has it in
// Meta.Import.
func (m *Meta) FindLeak(name string) string {
	for _, line := range m.Import {
		if strings.HasPrefix(line, fmt.Sprintf("%suser vectors %q: the model", leakPrefix, name)) {
			return strings.TrimPrefix(line, leakPrefix)
		}
	}
	v, _ := m.Ranking.FindUser(name)
	return m.DescribeLeak(name, v.SeenUntilMS)
}
