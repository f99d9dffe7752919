package releases

import (
	"encoding/json"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

// An old ranker has only a hash of its encoding. It must give the same probabilities after data add
// has stored its data set's impressions by day, and must still be a start for other rankers.
func TestOldRankersReadConvertedDataSets(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	for _, c := range []struct{ name, folder, data, ranker, job string }{
		{"version 2", ".", "market0", "market-ranker", "market-ranker.yaml"},
		{"version 4", "boutique", "day28", "ranker", "ranker.yaml"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			release := map[string]string{"version 2": "277d312f", "version 4": "d5c13a5f"}[c.name]
			s := newSite(t, buildToday(t), unpack(t, release), pythontest.NumPy(t)).enterFolder(c.folder)
			if c.name == "version 2" {
				s.dropLateActions(c.data)
			}
			s.runCommand("data add " + c.data + " --out converted")
			s.runCommand("data add converted --out later")
			s.runCommand("data check later")
			wantRows, want := s.evaluateRanker(c.ranker, c.data)
			if rows, got := s.evaluateRanker(c.ranker, "later"); rows != wantRows || math.Abs(got-want) > 1e-6 {
				t.Errorf("the log loss is %v on %d impressions, and was %v on %d", got, rows, want, wantRows)
			}
			s.runCommand("local " + c.job + " --lanes 1 --set what.data=later --set what.steps=3 --start-from " + c.ranker + " --dir started")
			s.runCommand("evaluate started --data later")
		})
	}
}

// dropLateActions removes the actions on items outside the catalogue. In version 2 a ranker cannot
// see them, and data add would put them into the users' histories.
func (s *site) dropLateActions(data string) {
	file := data + "/dataset.json"
	var meta map[string]json.RawMessage
	noError(s.T, json.Unmarshal([]byte(s.readFile(file)), &meta))
	var growth dataset.Growth
	noError(s.T, json.Unmarshal(meta["growth"], &growth))
	growth.LateActions = 0
	growth.Files = slices.DeleteFunc(growth.Files, func(f dataset.File) bool { return strings.HasPrefix(f.Name, "growth/late/") })
	var err error
	meta["growth"], err = json.Marshal(growth)
	noError(s.T, err)
	text, err := json.Marshal(meta)
	noError(s.T, err)
	s.writeFile(file, string(text))
}

func (s *site) evaluateRanker(ranker, data string) (impressions int, logLoss float64) {
	var report struct {
		Impressions int
		Labels      []struct {
			Rankers []struct {
				LogLoss float64 `json:"log_loss"`
			}
		}
	}
	noError(s.T, json.Unmarshal([]byte(s.runCommand("evaluate "+ranker+" --data "+data+" --json")), &report))
	return report.Impressions, report.Labels[0].Rankers[1].LogLoss
}
