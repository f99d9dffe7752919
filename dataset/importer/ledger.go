package importer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/erasures"
	"github.com/ringleader-dev/ringleader/internal/objection"
)

// listLedgers returns the ledgers of erasures beside the new data set and beside the old one.
func (a *addition) listLedgers(old dataset.Source) []erasures.Ledger {
	out := erasures.Beside(cmp.Or(a.CopiedTo, a.Out), a.old, a.OpenStore)
	if source := erasures.Beside(old.URL(), a.old, a.OpenStore); source.String() != out.String() {
		return []erasures.Ledger{out, source}
	}
	return []erasures.Ledger{out}
}

// applyLedgers erases the users whom other data sets of the same import have erased. It follows the
// option erase-users, so that a command writes the same notes when it finds its own lines there.
func (a *addition) applyLedgers(ctx context.Context, g *growth) error {
	had := len(g.erased)
	for _, ledger := range a.listLedgers(g.old.Source()) {
		erased, err := ledger.Read(ctx, func(text string) { a.Log("warning: " + text) })
		if err != nil {
			return err
		}
		if a.Repeated != nil {
			maps.DeleteFunc(erased, func(hash [32]byte, _ bool) bool { return !a.Repeated[hash] })
		}
		maps.Copy(g.erased, erased)
	}
	if len(g.erased) == had {
		return nil
	}
	if err := g.dropErasedUsers(ctx, func(string) {}); err != nil {
		return fmt.Errorf("the ledger of erasures %w", err)
	}
	g.say("erased", "%d more users, whom other data sets of this import have erased", len(g.erased)-had)
	return nil
}

// recordErasures writes all erasures of the new data set to the ledgers, before anybody can see it.
// One ledger is enough, since the old data set may be read-only, or the new one a volume's root.
func (a *addition) recordErasures(ctx context.Context, g *growth) error {
	if a.Repeated != nil {
		return nil
	}
	var failures []error
	ledgers := a.listLedgers(g.old.Source())
	for _, ledger := range ledgers {
		if err := ledger.Record(ctx, g.erased, a.Name, dataset.FindModes(g.old.Source())); err != nil {
			failures = append(failures, err)
		} else if g.listedErasures > 0 {
			a.Log(fmt.Sprintf("erased: recorded in %s, which also holds for the older data sets beside it", ledger))
		}
	}
	if err := ctx.Err(); err != nil || g.listedErasures == 0 {
		return err // the command that has erased the others has reported on them
	}
	if len(failures) == len(ledgers) {
		reason := fmt.Sprintf("the erased users would return with an older data set, because no ledger can be written (%v)", errors.Join(failures...))
		remedy := "keep the data sets side by side in a folder that this command may write to"
		if err := a.Waivers.Check(objection.UnrecordedErasure.Object(reason, remedy)); err != nil {
			return err
		}
	}
	for _, err := range failures {
		a.Log(fmt.Sprintf("warning: %v; the older data sets in that folder still have the erased users", err))
	}
	return nil
}
