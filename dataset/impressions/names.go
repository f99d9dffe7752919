package impressions

import (
	"encoding/binary"
	"strings"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/internal/spelling"
)

// Names numbers texts. The empty text has the number 0. The zero value is ready for use.
type Names struct {
	list    []string
	numbers map[string]int32
}

// Add returns the number of a text, which may be new.
func (n *Names) Add(name string) int32 {
	if n.numbers == nil {
		n.list, n.numbers = []string{""}, map[string]int32{"": 0}
	}
	number, isKnown := n.numbers[name]
	if !isKnown {
		number = int32(len(n.list))
		n.list = append(n.list, strings.Clone(name))
		n.numbers[n.list[number]] = number
	}
	return number
}

// AddAll returns the number of each text.
func (n *Names) AddAll(names []string) []int32 {
	numbers := make([]int32, len(names))
	for i, name := range names {
		numbers[i] = n.Add(name)
	}
	return numbers
}

func (n *Names) nameOf(number int32) string {
	if number == 0 {
		return ""
	}
	return n.list[number]
}

// joinNames writes lists of texts into one section of a dataset.Decoded.
func joinNames(lists ...[]string) (section []byte) {
	for _, names := range lists {
		section = binary.AppendUvarint(section, uint64(len(names)))
		for _, name := range names {
			section = append(binary.AppendUvarint(section, uint64(len(name))), name...)
		}
	}
	return section
}

// splitNames reverses joinNames. The texts do not share the memory of the section.
func splitNames(section []byte) (lists [][]string) {
	all, at := string(section), 0
	readCount := func() int {
		n, length := binary.Uvarint(section[at:])
		at += length
		return int(n)
	}
	for at < len(all) {
		names := make([]string, readCount())
		for i := range names {
			length := readCount()
			names[i] = all[at : at+length]
			at += length
		}
		lists = append(lists, names)
	}
	return lists
}

// itemNumbers finds the items of a ranker's tables by the ids in a day's files. An item may have
// been stored as 17.0 before the log of actions named it 17, or the other way round.
type itemNumbers map[string]int32

func newItemNumbers(ids []string) itemNumbers {
	numbers := make(itemNumbers, len(ids))
	for item, id := range ids {
		numbers[id] = int32(item)
	}
	for item, id := range ids {
		if !strings.Contains(id, ".") {
			continue
		}
		if _, isTaken := numbers[spelling.Canonical(id)]; !isTaken {
			numbers[spelling.Canonical(id)] = int32(item)
		}
	}
	return numbers
}

func listItems(rankers *dataset.Dataset) []string {
	ids := make([]string, rankers.Meta().Items)
	for i := range ids {
		ids[i], _, _ = rankers.Item(i)
	}
	return ids
}

// findAll returns the number of each id of a column, whose first entry is the empty text. If an id
// is unknown, it returns that id instead.
func (n itemNumbers) findAll(ids []string) (items []int32, unknown string) {
	items = make([]int32, len(ids))
	for i := 1; i < len(ids); i++ {
		item, found := n[ids[i]]
		if !found {
			if item, found = n[spelling.Canonical(ids[i])]; !found {
				return nil, ids[i]
			}
		}
		items[i] = item
	}
	return items, ""
}
