package jobinit

import (
	"regexp"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/job/recspec"
)

// describeRequests describes a data set in which half of the requests train.
func describeRequests(train, perRequest int, users ...dataset.UserVector) *dataset.Ranking {
	return &dataset.Ranking{
		Requests: 2 * train, TrainRequests: train, Impressions: int64(2 * train * perRequest),
		CutMS: 1000, UntilMS: 2000, Users: users,
	}
}

func initRanker(t *testing.T, r *dataset.Ranking) job.Spec {
	t.Helper()
	text, err := formatRankerJob("shop", "cpu", r)
	noError(t, err)
	return parseJob(t, string(text))
}

func TestInitSizesARankersStep(t *testing.T) {
	for _, c := range []struct{ train, perRequest, shards, requests int }{
		{5000, 1, 4, 37},
		{5000, 6, 4, 6},
		{5000, 20, 4, 2},
		{5000, 25, 3, 2},
		{1500, 200, 1, 1},
		{1500, 5000, 1, 1},
		{403_000, 1, 4, 100},     // an epoch keeps 1,000 steps
		{50_000_000, 1, 4, 1024}, // the largest step
	} {
		w := initRanker(t, describeRequests(c.train, c.perRequest)).What
		if w.Shards != c.shards || w.UsersPerShard != c.requests || w.Epochs != 2 {
			t.Errorf("%+v: %d shards of %d requests, %d epochs", c, w.Shards, w.UsersPerShard, w.Epochs)
		}
	}
	for perRequest := 1; perRequest <= 200; perRequest++ {
		for _, train := range []int{10, 1999, 7000, 123_456} {
			w := initRanker(t, describeRequests(train, perRequest)).What
			impressions, steps := w.Shards*w.UsersPerShard*perRequest, dataset.CountEpochSteps(w, train)
			if impressions < 100 || impressions > 200 && steps < 1000 {
				t.Errorf("%d requests of %d: %d steps of %d impressions", train, perRequest, steps, impressions)
			}
		}
	}
}

func TestInitChoosesARankersNetwork(t *testing.T) {
	sage := dataset.UserVector{Name: "pinnersage"}
	first := dataset.UserVector{Name: "first", Items: &dataset.RequestFile{}}
	last := dataset.UserVector{Name: "a: #b", Items: &dataset.RequestFile{}}
	absent := dataset.UserVector{Name: "absent", Items: &dataset.RequestFile{}, Absent: true}
	for _, c := range []struct {
		vectors     []dataset.UserVector
		user, tower string
	}{
		{nil, recspec.NoUserVector, recspec.TowerMean},
		{[]dataset.UserVector{sage, absent}, "pinnersage", recspec.TowerMean},
		{[]dataset.UserVector{first, sage}, "first", recspec.TowerTransformer},
		{[]dataset.UserVector{sage, first, last, absent}, "a: #b", recspec.TowerTransformer},
	} {
		r := initRanker(t, describeRequests(5000, 6, c.vectors...)).What.Ranker
		if r.User != c.user || r.Tower != c.tower || r.MaskHours != 0 {
			t.Errorf("%+v: %+v", c, r)
		}
	}
}

func TestInitEvaluatesARankerIfItCan(t *testing.T) {
	r := describeRequests(2400, 6)
	if every := initRanker(t, r).How.Evaluate.Every; every != 100 {
		t.Errorf("how.evaluate.every is %d, want an epoch of 100 steps", every)
	}
	r.UntilMS = r.CutMS
	if every := initRanker(t, r).How.Evaluate.Every; every != 0 {
		t.Errorf("without requests to evaluate, how.evaluate.every is %d", every)
	}
}

// TestInitCommentsOnARanker: the comments show the defaults, and the device changes nothing else.
func TestInitCommentsOnARanker(t *testing.T) {
	r := describeRequests(5000, 6)
	full, err := formatRankerJob("shop", "cuda", r)
	noError(t, err)
	uncommented := regexp.MustCompile(`(?m)^    # `).ReplaceAll(full, []byte("    "))
	want := initRanker(t, r)
	want.How.Device = "cuda"
	for _, text := range [][]byte{full, uncommented, dropComments(full)} {
		got, notes, err := job.ParseWithNotes(text, ".")
		if err != nil || got != want || len(notes) > 0 {
			t.Errorf("%v, notes %q, for\n%s", err, notes, text)
		}
	}
}

func TestInitRefusesARankerWithoutRequests(t *testing.T) {
	for want, r := range map[string]*dataset.Ranking{
		"shop has no impressions; import it with --requests": nil,
		"none of the 7 requests":                             {Requests: 7, Impressions: 7},
	} {
		if _, err := formatRankerJob("shop", "cpu", r); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("error %v, want %q", err, want)
		}
	}
}
