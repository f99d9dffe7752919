package device

// Lender is a device that lends spare memory, for data that only saves time. No allocation fails
// because of a loan: the device then takes the memory back.
type Lender interface {
	// Lend returns zeroed memory, or nil if the device has too little to spare.
	Lend(bytes int) Loan
}

// Loan is memory of a Lender. Any goroutine may call its methods.
type Loan interface {
	// Use calls do with the memory's address, or returns false if the loan has ended. The memory
	// stays until do has returned and its operators have finished. An allocation may wait for that,
	// so do runs only operators without scratch memory, such as copies, Gather and AddWords.
	Use(do func(addr uintptr)) bool
	// Return ends the loan, if the device has not done so.
	Return()
}

// Borrow returns a loan of a Lender, or nil.
func Borrow(d Device, bytes int) Loan {
	if lender, ok := As[Lender](d); ok && bytes > 0 {
		return lender.Lend(bytes)
	}
	return nil
}
