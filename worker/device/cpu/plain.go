//go:build lean

package cpu

// productClass returns a constant, because the products of plain.c have the same bits on every
// processor.
func productClass() string { return "any/plain" }

// capProducts has nothing to limit.
func capProducts(int) error { return nil }
