package impressions

// mostCachedItems limits a counterCache to a few megabytes.
const mostCachedItems = 1 << 16

// counterCache has the finished counters of items, which are the same for all requests of an hour.
// Each item has one slot, which it may share with others. A nil cache keeps nothing.
type counterCache struct {
	columns []int     // the counters of an impression that depend only on its item and the hour
	cells   []cell    // by slot; the owner is one more than the item, so 0 is an empty slot
	values  []float32 // slots x columns
}

// WithCache returns a packer with the same results that computes an item's counters once an hour.
// One goroutine uses it at a time.
func (p *Packer) WithCache() *Packer {
	c := &counterCache{cells: make([]cell, min(int(p.newItem)+1, mostCachedItems)), columns: p.layout.listItemCounters()}
	c.values = make([]float32, len(c.cells)*len(c.columns))
	with := *p
	with.cache = c
	return &with
}

func (c *counterCache) hasItem(item, hour int32) bool {
	return c != nil && item >= 0 && c.cells[c.slotOf(item)] == cell{item + 1, hour}
}

func (c *counterCache) slotOf(item int32) int { return int(uint32(item) % uint32(len(c.cells))) }

// readCounters writes the item's part of an impression's counters, if the cache has it.
func (c *counterCache) readCounters(row []float32, item, hour int32) bool {
	if !c.hasItem(item, hour) {
		return false
	}
	slot := c.slotOf(item)
	for k, column := range c.columns {
		row[column] = c.values[slot*len(c.columns)+k]
	}
	return true
}

func (c *counterCache) keepCounters(row []float32, item, hour int32) {
	if c == nil {
		return
	}
	slot := c.slotOf(item)
	c.cells[slot] = cell{item + 1, hour}
	for k, column := range c.columns {
		c.values[slot*len(c.columns)+k] = row[column]
	}
}
