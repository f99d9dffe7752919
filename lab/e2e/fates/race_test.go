//go:build race

package fates

// The race detector makes a cell of TestStops many times as slow. So it gets each phase and each
// event once for each kind of job, and make test has the whole table.
const cellStride = 8
