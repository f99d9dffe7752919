package recommend_test

import (
	"context"
	"fmt"
	"log"
	"os"

	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/app/recommend"
)

// A program evaluates the newest checkpoint of a run.
func ExampleEvaluate() {
	ctx, opener := context.Background(), open.Opener{Stores: open.Stores{Getenv: os.Getenv}}
	checkpoint, err := opener.Stores.LoadCheckpointWithJob(ctx, "run", os.Stderr)
	if err != nil {
		log.Fatal(err)
	}
	report, err := recommend.Evaluate(ctx, opener, checkpoint, recommend.EvaluateOptions{Data: checkpoint.Job.What.Data}, os.Stderr)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("users:", report.Users, "Recall@10:", report.RecallAt10)
}
