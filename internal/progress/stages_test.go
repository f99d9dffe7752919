package progress

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/internal/testkit/faketime"
)

func TestStages(t *testing.T) {
	for took, want := range map[time.Duration]string{
		time.Second: "note\n",
		time.Minute: "sorting\nnote\nfetching: MB 2/2 100%\n",
	} {
		faketime.Test(t, func(t *testing.T) {
			var out strings.Builder
			d := New(&out, false, time.Now)
			ctx, stop := d.FollowStages(t.Context())
			Report(ctx, "sorting", 0, 0)
			<-time.After(took) // of the bubble's clock
			fmt.Fprintln(d, "note")
			_, _ = NewTransfer(ctx, "fetching", 2e6).Write(make([]byte, 2e6))
			if stop(); out.String() != want {
				t.Errorf("after %v: %q, want %q", took, out.String(), want)
			}
		})
	}
}
