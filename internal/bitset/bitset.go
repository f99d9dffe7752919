// Package bitset has a set of items that takes one bit for each item of a catalogue.
package bitset

// Set has item i if bit i%8 of byte i/8 is set. Data sets store it in this form. nil is empty.
type Set []byte

// Has reports whether the set has an item.
func (s Set) Has(item int32) bool {
	i := int(item >> 3)
	return i < len(s) && s[i]&(1<<(item&7)) != 0
}

// Add adds an item, which must not be negative.
func (s *Set) Add(item int32) {
	i := int(item >> 3)
	if missing := i + 1 - len(*s); missing > 0 {
		*s = append(*s, make([]byte, missing)...)
	}
	(*s)[i] |= 1 << (item & 7)
}
