package coordinator

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/coordinator/state"
	"github.com/ringleader-dev/ringleader/internal/place"
	"github.com/ringleader-dev/ringleader/proto/logpb"
)

// TestJobsThatAnEarlierVersionArchived: their stores name their checkpoints and their projects.
func TestJobsThatAnEarlierVersionArchived(t *testing.T) {
	testDeletion(t, 1, 0, func(t *testing.T, c *storesCluster) {
		leader := c.waitForLeader()
		write := func(store string, job ringleader.Digest, step ringleader.Step, project string) {
			s := checkpoints.Start(job, []checkpoints.Tensor{{Name: "w", Shape: []int{1}, Data: []float32{1}}})
			s.Step = step
			spec := fmt.Appendf(nil, `{"what": {"program": {"archive": %q}}}`, filepath.Join(c.stores, "projects", project))
			err := leader.useStore(t.Context(), place.Of(c.stores), func(all checkpoints.Store) error {
				_, err := checkpoints.Write(t.Context(), all, store, s, spec, checkpoints.Manifest{Numerics: "k"})
				return err
			})
			if err != nil {
				t.Fatal(err)
			}
		}
		oldJob := func(store string) *logpb.Job {
			return &logpb.Job{Id: filepath.Base(store), Owner: "ada", SpecSha256: []byte{1},
				Demand: &logpb.Demand{Store: store, JobDigest: ringleader.Digest(1).String()}}
		}
		write("a", 1, 10, "shared.zip")
		write("a", 2, 20, "other.zip")
		write("a/inner", 1, 30, "other.zip")
		write("b", 1, 10, "shared.zip")
		write("c", 1, 10, "own.zip")
		a := oldJob(c.stores + "/a")
		if got := state.ListCheckpoints(leader.recallJob(t.Context(), a)); len(got) != 1 || got[0].Step != 10 {
			t.Errorf("checkpoints %v; want the job's own at step 10", got)
		}
		for other, want := range map[string]string{c.stores + "/b": "job b has", c.stores + "/c": "", c.stores + "/empty": "", "/outside": "may have it"} {
			plan, err := leader.leading.Load().planProjects(t.Context(), []*storeRemoval{{jobs: []*logpb.Job{a}}}, []*logpb.Job{oldJob(other)})
			if p := plan["a"]; err != nil || p.place.Base() != "shared.zip" || !strings.Contains(p.kept, want) || (want == "") != (p.kept == "") {
				t.Errorf("beside %s: %+v, error %v; want kept %q", other, p, err, want)
			}
		}
	})
}
