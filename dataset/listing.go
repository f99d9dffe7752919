package dataset

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
)

// The files of the Listing, below GrowthDir.
const (
	EnteredName = "entered.json"
	RetiredName = "retired.json"
)

// Listing says since when items are on offer, and which ones no longer are. Its times come from the
// log, never from the wall clock. It is no part of the digest, so it must not affect a job.
type Listing struct {
	// EnteredMS has the times at which the last len(EnteredMS) items entered the catalogue. The
	// times of the earlier items are unknown.
	EnteredMS []int64 `json:"entered_ms,omitempty"`
	// RetiredMS has the time of each retirement, by the item's number.
	RetiredMS map[int32]int64 `json:"retired_ms,omitempty"`
	// RetiredOutsideMS is RetiredMS for ids outside the catalogue, which may enter it later.
	RetiredOutsideMS map[string]int64 `json:"retired_outside_ms,omitempty"`
}

func (l *Listing) validate(items int) error {
	if len(l.EnteredMS) > items {
		return fmt.Errorf("entered_ms has %d times: want at most %d, one for each item", len(l.EnteredMS), items)
	}
	for item := range l.RetiredMS {
		if item < 0 || int(item) >= items {
			return fmt.Errorf("retired_ms has item %d: want 0 to %d", item, items-1)
		}
	}
	if len(l.RetiredMS) == items {
		return fmt.Errorf("retired_ms has all %d items: want fewer", items)
	}
	return nil
}

// readListing reads the listing, if the data set has one. People copy data sets without GrowthDir,
// so the entry times may be missing. Without the retirements, lists would have retired items.
func (d *Dataset) readListing(ctx context.Context) error {
	err := d.readListingFile(ctx, EnteredName)
	d.lacksEntries = isMissing(err)
	if err != nil && !d.lacksEntries {
		return fmt.Errorf("read the items' entry times: %w", err)
	}
	if err := d.ReadRecord(ctx, ImportedName, &d.imported); err != nil && !isMissing(err) {
		return fmt.Errorf("read the items' entry times: %w", err)
	}
	if err := d.readListingFile(ctx, RetiredName); err != nil {
		return fmt.Errorf("read the retired items: %w", err)
	}
	d.retired = slices.Sorted(maps.Keys(d.listing.RetiredMS))
	return nil
}

// readListingFile fills in the fields of the listing that one file has.
func (d *Dataset) readListingFile(ctx context.Context, name string) error {
	text, err := d.ReadGrowthFile(ctx, name)
	if err != nil || text == nil {
		return err
	}
	err = json.Unmarshal(text, &d.listing)
	if err == nil {
		err = d.listing.validate(d.meta.Items)
	}
	if err != nil {
		return fmt.Errorf("%s/%s: %w", GrowthDir, name, err)
	}
	return nil
}

// Listing returns all entries and retirements. Do not change its slice or its maps.
func (d *Dataset) Listing() Listing { return d.listing }

// LacksEntries tells whether this copy of the data set has lost the file of its entry times.
func (d *Dataset) LacksEntries() bool { return d.lacksEntries }

// EnteredMS returns when an item entered the catalogue. That is never later than the item's first
// action, or than the data set's last one. It is unknown for the items of an import, and for those
// that version 0.9 or earlier added.
func (d *Dataset) EnteredMS(item int32) (ms int64, known bool) {
	firstKnown := d.meta.Items - len(d.listing.EnteredMS)
	if int(item) < firstKnown {
		return 0, false
	}
	return d.listing.EnteredMS[int(item)-firstKnown], true
}

// Retired tells whether an item must appear in no list. It stays in the users' histories.
func (d *Dataset) Retired(item int32) bool {
	_, retired := d.RetiredMS(item)
	return retired
}

// RetiredMS returns since when an item is retired: the end of the data set that retired it.
func (d *Dataset) RetiredMS(item int32) (ms int64, retired bool) {
	ms, retired = d.listing.RetiredMS[item]
	return ms, retired
}

// RetiredItems returns the retired items in ascending order. Do not write to the slice.
func (d *Dataset) RetiredItems() []int32 { return d.retired }

// ListingKey returns a fingerprint of the entries and retirements, or "" if there are none. Data
// sets with the same digest may differ in it.
func (d *Dataset) ListingKey() string {
	if d.lacksEntries {
		return d.meta.RetiredKey()
	}
	return d.meta.ListingKey()
}

// ListingKey returns the Dataset.ListingKey of a complete copy of the data set.
func (m *Meta) ListingKey() string { return m.findGrowthFile(EnteredName).SHA256 + m.RetiredKey() }

// RetiredKey returns a fingerprint of the retirements alone, or "" if there are none.
func (m *Meta) RetiredKey() string { return m.findGrowthFile(RetiredName).SHA256 }

// Listing writes the entries and retirements. Call it at most once.
func (w *Writer) Listing(l Listing) error {
	if err := w.writeListingFile(EnteredName, Listing{EnteredMS: l.EnteredMS}); err != nil {
		return err
	}
	return w.writeListingFile(RetiredName, Listing{RetiredMS: l.RetiredMS, RetiredOutsideMS: l.RetiredOutsideMS})
}

func (w *Writer) writeListingFile(name string, l Listing) error {
	if len(l.EnteredMS)+len(l.RetiredMS)+len(l.RetiredOutsideMS) == 0 {
		return nil
	}
	text, err := json.Marshal(l)
	if err != nil {
		return fmt.Errorf("write %s: %w", name, err)
	}
	return w.GrowthFile(name, bytes.NewReader(text))
}
