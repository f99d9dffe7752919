package releases

import (
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"
)

// retiredItems are the favourites of user u7, and an item that enters the catalogue a day later.
var retiredItems = []string{"i45", "i46", "later"}

const embedPruned = "embed pruned-model --data pruned --out "

// removals is what a release has made of the data set of recordRemovals.
type removals struct {
	Recommended []string
	NextDay     map[string]any // see addAfterRemovals
	Embedded    embeddedCounts
}

type embeddedCounts struct {
	Users        int `json:"users"`
	Items        int `json:"items"`
	RetiredItems int `json:"retired_items"`
	ErasedUsers  int `json:"erased_users"`
}

// writeGroupsDay writes a log in which 40 users of recordLearnedScore act on one new item.
func (s *site) writeGroupsDay(day int, item string) {
	const afterGroups = 1704067200 + 24*420_000
	rows := []string{"user,time,item"}
	for user := range 40 {
		rows = append(rows, fmt.Sprintf("u%d,%d,%s", user, afterGroups+day*86400+user, item))
	}
	s.writeFile(fmt.Sprintf("groups%d.csv", day), strings.Join(rows, "\n"))
}

// recordRemovals leaves a data set with a new item, retired items and an erased user, and a model
// and embeddings of it. The log of the next day mentions the user and a retired item.
func (s *site) recordRemovals(r *record) {
	s.writeGroupsDay(1, "fresh")
	s.writeGroupsDay(2, "later")
	s.writeFile("retired.txt", strings.Join(retiredItems, "\n"))
	s.writeFile("erased.txt", "u3\n")
	s.runCommand("data add groups groups1.csv --out pruned --retire-items retired.txt --erase-users erased.txt")
	s.writeFile("pruned.yaml", strings.Replace(shopJob, "/day0", "/pruned", 1))
	s.runCommand("local pruned.yaml --lanes 1 --dir " + here + "/pruned-model")
	r.Removals = &removals{Embedded: s.embedAfterRemovals("pruned-vectors")}
	r.Removals.Recommended = s.recommendItems("pruned-model", "pruned", "pruned-vectors")
	r.Removals.NextDay = s.addAfterRemovals()
	if r.Removals.Embedded.RetiredItems == 0 || r.Removals.Embedded.ErasedUsers == 0 {
		s.Fatalf("the embeddings have no removals: %+v", r.Removals.Embedded)
	}
}

func (s *site) embedAfterRemovals(out string) (counts embeddedCounts) {
	s.Helper()
	noError(s.T, json.Unmarshal([]byte(s.runCommand(embedPruned+out+" --json")), &counts))
	return counts
}

// addAfterRemovals adds the next day, and returns the size of the result, its retirements, and when
// its items entered the catalogue.
func (s *site) addAfterRemovals() map[string]any {
	s.Helper()
	next := *s
	next.dir = s.TempDir()
	found := map[string]any{"size": dataSize.FindString(s.runCommand("data add pruned groups2.csv --out", next.dir+"/data"))}
	for _, name := range []string{"entered", "retired"} {
		var content any
		noError(s.T, json.Unmarshal([]byte(next.readFile("data/growth/"+name+".json")), &content))
		found[name] = content
	}
	return found
}

// keepRemovals checks that serving, embedding and the next day undo no removal of recordRemovals.
func (s *site) keepRemovals(r *record) {
	want := r.Removals
	s.runCommand("data check pruned")
	got := s.recommendItems("pruned-model", "pruned", "pruned-vectors")
	isRetired := func(item string) bool { return slices.Contains(retiredItems, item) }
	if len(got) == 0 || !slices.Equal(got, want.Recommended) || slices.ContainsFunc(got, isRetired) {
		s.Errorf("the recommended items are %v, and were %v; %v are retired", got, want.Recommended, retiredItems)
	}
	if got := s.embedAfterRemovals("pruned-again"); got != want.Embedded {
		s.Errorf("new embeddings have %+v, and had %+v", got, want.Embedded)
	}
	if got := s.addAfterRemovals(); !reflect.DeepEqual(got, want.NextDay) {
		s.Errorf("the next day has %v, and had %v", got, want.NextDay)
	}
}
