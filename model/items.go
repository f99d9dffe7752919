package model

// itemList has the items of the catalogue that a pass reads. Row i of activations.vectors belongs
// to item i of the list. Buffers are reused.
type itemList struct {
	item []int32 // all different
	row  map[int32]int32
}

func (l *itemList) reset() {
	l.item = l.item[:0]
	if l.row == nil {
		l.row = map[int32]int32{}
	}
	clear(l.row)
}

// rowOf returns the row of an item of the catalogue, and adds the item if it is new.
func (l *itemList) rowOf(item int32) int32 {
	row, ok := l.row[item]
	if !ok {
		row = int32(len(l.item))
		l.item, l.row[item] = append(l.item, item), row
	}
	return row
}

// uploadVectors copies the content vectors of the pass's items to the device.
func (r *Runner) uploadVectors() { r.uploadRows(r.act.vectors, r.vectors, r.items.item) }
