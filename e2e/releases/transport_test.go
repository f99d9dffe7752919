package releases

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

const version010 = "a2736fc41051d2dddb2cf45de6763425636de25f"

// TestGRPCRingWithAnOlderWorker: a worker of 0.10 does not know --ring-transport, so its gang uses
// auto and says so. A gang of today's workers uses grpc. Both end with the bits of 0.10.
func TestGRPCRingWithAnOlderWorker(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	old, today := shareFolder(t)
	old.binary = buildRelease(t, version010)
	old.importFirstDay()
	old.writeFile("job.yaml", shopJob)
	old.runCommand("local job.yaml --lanes 1 --dir alone")
	today.writeFile("token", today.runCommand("token new"))
	today.startCoordinator("--ring-transport", "grpc")
	old.environment = today.environment
	old.startWorker("--id old --dir old --label mixed=yes")
	today.startWorker("--id a --dir a --label mixed=yes --label new=yes")
	today.startWorker("--id b --dir b --label new=yes")
	for label, want := range map[string]struct{ transport, reason string }{
		"mixed": {"auto", "worker old is too old for --ring-transport grpc"},
		"new":   {"grpc", "gradients travel in gRPC streams"},
	} {
		today.runCommand(fmt.Sprintf("job submit job.yaml --key %s --set how.where.%[1]s=yes --set how.workers.min=2", label))
		today.checkDigest(today.awaitEnd(label, "succeeded"), old.runCommand("checkpoint digest alone"))
		shown := today.runCommand("job show --json", label)
		if !strings.Contains(shown, `"ring_transport": "`+want.transport+`"`) || !strings.Contains(shown, want.reason) {
			t.Errorf("job %s: expected %+v:\n%s", label, want, shown)
		}
	}
}
