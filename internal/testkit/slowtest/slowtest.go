// Package slowtest divides the tests into two tiers. `make test` passes -short and leaves out the
// tests that call [Mark]. `make test-all` runs all tests.
package slowtest

import "testing"

// Mark skips the test under -short. It is the first statement of a test or subtest that takes more
// than about a second without the race detector.
func Mark(t testing.TB) {
	t.Helper()
	if testing.Short() {
		t.Skip("slow test: runs without -short, as in make test-all")
	}
}
