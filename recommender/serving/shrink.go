package serving

import (
	"context"
	"errors"
	"fmt"

	"github.com/ringleader-dev/ringleader/checkpoints"
)

// checkSize refuses to replace the current generation by one with less than half of its users or
// items, unless Full is set: the data set probably has only a part of the log, such as one day. It
// notes a loss of more than a tenth.
func (x *export) checkSize(ctx context.Context) error {
	current, err := ReadManifest(ctx, x.Out, "")
	if errors.Is(err, checkpoints.ErrUnavailable) {
		return err
	}
	if err != nil || x.isOlderThan(current) {
		return nil // no current generation opens, or the current one is newer
	}
	offered := current.Items - current.RetiredItems
	kept := min(float64(x.users)/float64(current.Users), float64(x.meta.Items)/float64(offered))
	change := fmt.Sprintf("readers have %d users and %d items, and data set %s has %d and %d",
		current.Users, offered, x.meta.Name, x.users, x.meta.Items)
	if kept < .5 && !x.Full {
		return fmt.Errorf("%w: %s; want a data set with the whole log, from `ringleader data add`, or a full run", ErrShrinks, change)
	}
	if kept < .9 {
		x.Note(change)
	}
	return nil
}

// ErrShrinks means that a generation would lose most users or items of the current one.
var ErrShrinks = errors.New("a part would replace the whole")
