// Package elementwise computes the elementary functions of package scoring four at a time, on amd64
// with AVX2. The Go code of that package defines them: the kernels apply the same IEEE operations
// in the same order, so the bits are the same.
//
// Each function computes the first elements of its lists, which have equal lengths, and returns
// their number. The caller computes the rest, which on other processors is all.
package elementwise

// TableSize is the number of rows of a Table.
const TableSize = 256

// Table has the logarithms of 1 + i/TableSize, and the inverses of these numbers.
type Table [TableSize]struct{ Log, Inverse float64 }
