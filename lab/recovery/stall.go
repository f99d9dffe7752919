package recovery

import (
	"context"
	"fmt"
	"strings"
	"time"
)

const (
	stallEvents = 8               // of the job's history, in the report of a stall
	stallQuery  = 5 * time.Second // how long that report waits for a leader
)

// explainStall adds the leader's view of the job to an error, because the cluster and its logs do
// not outlast the benchmark.
func (b *bench) explainStall(ctx context.Context, stall error) error {
	ctx, cancel := context.WithTimeout(ctx, stallQuery)
	defer cancel()
	info, err := b.cluster.Client.Get(ctx, jobKey)
	if err != nil {
		return fmt.Errorf("%w; ask for the job's state: %w", stall, err)
	}
	lines := []string{fmt.Sprintf("the job is in %v at step %d. %s", info.State, b.completed, info.Reason)}
	for _, event := range info.Events[max(0, len(info.Events)-stallEvents):] {
		at := time.UnixMilli(event.TimeMs).Format("15:04:05.000")
		lines = append(lines, "  "+at+" "+event.Text)
	}
	return fmt.Errorf("%w; %s", stall, strings.Join(lines, "\n"))
}
