package device

// Launch is one piece of work that an operator has queued on a GPU: a kernel, a fill, or a product
// of a library. Copies from and to the host are none.
type Launch struct {
	Operator, Kernel string
	// Read and Written are the bytes of its tensors. Each counts once, as if the caches held a
	// tensor during a launch and nothing between launches.
	Read, Written int
	// Operations are the multiplications and additions of its matrix products. Needed is the part
	// that the operator's definition requires: without masked, padded and recomputed scores.
	Operations, Needed int
}

// LaunchReporter is a device that can report its launches.
type LaunchReporter interface {
	// ReportLaunches calls report for each later launch, on the goroutine that uses the lane. nil
	// ends the reports. No operator may run during the call.
	ReportLaunches(report func(Launch))
}
