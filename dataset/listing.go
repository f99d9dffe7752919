package dataset

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
)

// listingName is the file of the Listing, below GrowthDir.
const listingName = "listing.json"

// Listing says since when items are on offer, and which ones no longer are. Its times are those of
// the log, never of the wall clock. It is no part of the digest, so it must not affect a job.
type Listing struct {
	// EnteredMS has the times at which the last len(EnteredMS) items entered the catalogue. Those
	// of the earlier items are unknown.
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
	return nil
}

// readListing reads the listing, if the data set has one.
func (d *Dataset) readListing(ctx context.Context) error {
	text, err := d.ReadGrowthFile(ctx, listingName)
	if err != nil || text == nil {
		return err
	}
	err = json.Unmarshal(text, &d.listing)
	if err == nil {
		err = d.listing.validate(d.meta.Items)
	}
	if err != nil {
		return fmt.Errorf("read %s/%s: %w", GrowthDir, listingName, err)
	}
	d.retired = slices.Sorted(maps.Keys(d.listing.RetiredMS))
	return nil
}

// Listing returns all entries and retirements. Do not change its slice or its maps.
func (d *Dataset) Listing() Listing { return d.listing }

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

// ListingKey returns the Meta.ListingKey of the data set.
func (d *Dataset) ListingKey() string { return d.meta.ListingKey() }

// ListingKey returns a fingerprint of the entries and retirements, or "" if there are none. Data
// sets with the same digest may differ in it.
func (m *Meta) ListingKey() string {
	for _, f := range m.growthFiles() {
		if f.Name == GrowthDir+"/"+listingName {
			return f.SHA256
		}
	}
	return ""
}

// Listing writes the entries and retirements. Call it at most once.
func (w *Writer) Listing(l Listing) error {
	if len(l.EnteredMS)+len(l.RetiredMS)+len(l.RetiredOutsideMS) == 0 {
		return nil
	}
	text, err := json.Marshal(l)
	if err != nil {
		return fmt.Errorf("write %s: %w", listingName, err)
	}
	return w.GrowthFile(listingName, bytes.NewReader(text))
}
