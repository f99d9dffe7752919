package local_test

import (
	"context"
	"fmt"
	"log"

	"github.com/ringleader-dev/ringleader/cluster/local"
)

// A program starts a cluster on this machine, with the binary ringleader of the PATH.
func ExampleNew() {
	c, err := local.New(local.Config{Dir: "cluster", Logs: "logs", Program: "ringleader", Device: "cpu"})
	if err != nil {
		log.Fatal(err)
	}
	if err := c.Start(context.Background(), 1, 2); err != nil {
		log.Fatal(err)
	}
	fmt.Println("coordinator:", c.Addresses[0], "key:", c.TokenFile())
	if err := c.Stop(); err != nil {
		log.Fatal(err)
	}
}
