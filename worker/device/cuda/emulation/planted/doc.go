// Package planted has kernels with deliberate defects, and tests that the emulated device detects
// each of them and reports no others.
package planted
