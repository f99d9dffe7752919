package releases

import (
	"encoding/json"
	"testing"

	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

// TestDirectoriesOfAMixedStore opens a store in which 0.8 has trained the directory a, and 0.9 the
// directories b and c. Each run has taken over the checkpoints of the equal run before it. After
// one more run, every directory still exports the result that it has reported.
func TestDirectoriesOfAMixedStore(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	s := newSite(t, buildToday(t), unpack(t, "43b9f943-mixed"), pythontest.NumPy(t))
	s.writeFile("d.json", s.runCommand("local job.yaml --lanes 1 --json - --stop-at 16 --dir d"))
	for _, dir := range []string{"a", "b", "c", "d"} {
		var report struct {
			Digest string `json:"state_digest"`
		}
		noError(t, json.Unmarshal([]byte(s.readFile(dir+".json")), &report))
		s.checkDigest("./"+dir, report.Digest+"\n")
	}
}
