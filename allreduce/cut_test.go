package allreduce

import (
	"errors"
	"testing"
)

func TestCutLinksReadAlike(t *testing.T) {
	for cause, want := range map[string]string{
		"context canceled": HowCut, "error reading from server: EOF": HowCut, "read: connection reset by peer": HowCut,
		"message too large": "link broke: message too large",
	} {
		err := errors.New(cause)
		if f := newLinkFault(&neighbour{rank: 2}, err); f.Error() != "rank 2: "+want || !errors.Is(f, err) {
			t.Errorf("a link that ended with %q: %v, want %q", cause, f, want)
		}
	}
}
