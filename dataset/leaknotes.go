package dataset

import (
	"fmt"
	"strings"
)

// leakPrefix begins the lines of Meta.Import that say why a ranker may know its labels.
const leakPrefix = "warning: "

// LabelLeakPrefix begins the line that reports actions which are logged before their impressions.
const LabelLeakPrefix = leakPrefix + "the log may have the labels: "

// ListLabelLeaks returns these lines of the command that wrote the data set.
func (m *Meta) ListLabelLeaks() (notes []string) {
	for _, line := range m.Import {
		if strings.HasPrefix(line, LabelLeakPrefix) {
			notes = append(notes, strings.TrimPrefix(line, leakPrefix))
		}
	}
	return notes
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
