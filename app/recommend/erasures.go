package recommend

import (
	"context"

	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/erasures"
)

// readLedger returns the users in the ledger of erasures beside a data set.
func readLedger(ctx context.Context, opener open.Opener, data *dataset.Dataset) (dataset.Erased, error) {
	ledger := erasures.Beside(data.Source().URL(), new(data.Meta()), opener.Stores.OpenStore)
	erased, err := ledger.Read(ctx, func(text string) {
		if warn := opener.Stores.Warn; warn != nil {
			printNotes(warn, text)
		}
	})
	return erased, open.WithStoreCode(err)
}

// handOnLedger gives the copy of a data set the later erasures of the original. A copy of an import
// has another digest, and thus a ledger of its own.
func handOnLedger(ctx context.Context, opener open.Opener, original *dataset.Dataset, copyURL string, copied *dataset.Meta) error {
	erased, err := readLedger(ctx, opener, original)
	if err != nil {
		return err
	}
	ledger := erasures.Beside(copyURL, copied, opener.Stores.OpenStore)
	return ledger.Record(ctx, original.ListLacking(ctx, erased), copied.Name, dataset.FindModes(original.Source()))
}
