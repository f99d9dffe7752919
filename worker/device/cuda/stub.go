//go:build !cuda

package cuda

import "github.com/ringleader-dev/ringleader/worker/device"

// Open fails: the backend is not in this build.
func Open(int, Options) (device.Device, error) { return nil, ErrBuild }

// List fails: the backend is not in this build.
func List() ([]Info, error) { return nil, ErrBuild }

// Count fails: the backend is not in this build.
func Count() (int, error) { return 0, ErrBuild }

// Products is empty: no device is of this backend.
func Products(device.Device) string { return "" }

// DeclinedProducts returns 0: no device is of this backend.
func DeclinedProducts(device.Device) (count int64, example string) { return 0, "" }

// DriverVersion returns zeros: this build cannot ask the driver.
func DriverVersion() (major, minor int) { return 0, 0 }

// SelectLibrary does nothing: this build loads no cuBLASLt.
func SelectLibrary(string) {}

// SkipLibraries does nothing: this build loads no cuBLASLt.
func SkipLibraries(map[string]string, func(file, reason string) error) {}
