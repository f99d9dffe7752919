package serving_test

import (
	"context"
	"fmt"
	"log"
	"time"

	"github.com/ringleader-dev/ringleader/checkpoints/file"
	"github.com/ringleader-dev/ringleader/recommender/serving"
)

// A program finds the embeddings that use no action after a time.
func ExampleAsOf() {
	store, err := file.Open("embeddings")
	if err != nil {
		log.Fatal(err)
	}
	defer store.Close()
	generation, err := serving.AsOf(context.Background(), store, time.Now().UnixMilli())
	if err != nil {
		log.Fatal(err)
	}
	for _, f := range generation.Files {
		fmt.Println(generation.Generation + "/" + f.Name)
	}
}
