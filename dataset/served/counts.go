package served

// Period is a time in which all servers of an experiment had the same shares.
type Period struct {
	Shares string `json:"shares"`  // see Page
	FromMS int64  `json:"from_ms"` // times of the first and the last page
	LastMS int64  `json:"last_ms"`
}

// ExperimentCounts is what a log says about a period of an experiment.
type ExperimentCounts struct {
	Experiment string
	Period
	// The period is the longest of the stretches that have its shares. The others have
	// InterruptedPages.
	Pages, InterruptedPages, Stretches int64

	OtherPeriods []Period // the longest stretch of all other shares
	EndMS        int64    // windows have closed up to this time
	Arms         map[string]*ArmCounts

	// These count in the period's time, whatever the experiment.
	Rows, LostRows                 int64
	UnassignedPages, RepeatedPages int64
}

// ArmCounts has the counts of an arm.
type ArmCounts struct {
	Users  int64       // with a page
	Labels []LabelSums // by window

	Pages, FailedRequests int64
}

// LabelSums has sums over the users with a page whose window has closed. Of such pages, a user has
// seen y items, and x of them have got the label.
type LabelSums struct {
	Users            int64
	X, Y, XX, YY, XY float64
}
