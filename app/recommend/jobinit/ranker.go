package jobinit

import (
	_ "embed"
	"fmt"
	"math"

	"github.com/ringleader-dev/ringleader/app/cli"
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/job/recspec"
)

//go:embed ranker.yaml
var rankerJobText string

// A ranker makes only two passes over its data, so it needs small steps to get enough updates. A
// step has about smallestRankerStep impressions. On a large data set it has more, up to
// largestRankerStep, as long as an epoch keeps rankerEpochSteps steps.
const (
	smallestRankerStep = 150
	largestRankerStep  = 4096
	rankerEpochSteps   = 1000
	mostRankerShards   = 4
)

// rankerOutline has the fields of a ranker's job that depend on its data set.
type rankerOutline struct {
	Data, Device             string
	Shards, RequestsPerShard int
	StepImpressions          int
	User, Tower              string
	EvaluateEvery            int64 // 0: the data set has no requests for an evaluation
}

// formatRankerJob returns the job file of a ranker for the data set at the URL data, whose
// requests r describes. r is nil if it has none.
func formatRankerJob(data, device string, r *dataset.Ranking) ([]byte, error) {
	if r == nil {
		return nil, fmt.Errorf("--task rank: the data set %s has no impressions; import it with --requests and --labels", data)
	}
	if r.TrainRequests == 0 {
		return nil, fmt.Errorf("--task rank: none of the %d requests of the data set %s can train; "+
			"want requests between its --cut and --rank-cut, of users who are not held out", r.Requests, data)
	}
	outline := rankerOutline{Data: data, Device: device}
	outline.sizeStep(r)
	outline.chooseNetwork(r)
	if r.UntilMS > r.CutMS {
		step := job.What{Shards: outline.Shards, UsersPerShard: outline.RequestsPerShard}
		outline.EvaluateEvery = dataset.CountEpochSteps(step, r.TrainRequests)
	}
	return cli.FillJobTemplate(rankerJobText, outline, data)
}

// sizeStep chooses the requests of a step, and divides them among as many shards as possible. A
// shard takes whole requests, so a step of few long requests has fewer shards.
func (o *rankerOutline) sizeStep(r *dataset.Ranking) {
	perRequest := float64(r.Impressions) / float64(r.Requests)
	fewest := max(int(math.Round(smallestRankerStep/perRequest)), 1)
	most := min(r.TrainRequests/rankerEpochSteps, int(largestRankerStep/perRequest))
	requests := max(fewest, most)

	// Rounding down never shortens the epoch. It may cost a fifth of the requests.
	o.Shards = mostRankerShards
	for requests%o.Shards > requests/5 {
		o.Shards--
	}
	o.RequestsPerShard = requests / o.Shards
	o.StepImpressions = int(math.Round(float64(o.Shards*o.RequestsPerShard) * perRequest))
}

// chooseNetwork chooses the paper's ranker if the requests have the vectors of a trained model,
// and takes the vectors that were added last. Otherwise it chooses the mean as the tower, which is
// cheaper, and the import's own vectors.
func (o *rankerOutline) chooseNetwork(r *dataset.Ranking) {
	o.User, o.Tower = recspec.NoUserVector, recspec.TowerMean
	for _, v := range r.Users {
		switch {
		case v.Absent:
		case v.Items != nil:
			o.User, o.Tower = v.Name, recspec.TowerTransformer
		case o.User == recspec.NoUserVector:
			o.User = v.Name
		}
	}
}
