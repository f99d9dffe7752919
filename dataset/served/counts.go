package served

// Period is a time in which all servers of an experiment had the same shares and policies.
type Period struct {
	Shares   string `json:"shares"`   // see Page
	Policies string `json:"policies"` // empty in logs from before 0.15
	FromMS   int64  `json:"from_ms"`  // times of the first and the last page
	LastMS   int64  `json:"last_ms"`
}

// ExperimentCounts is what a log says about a period of an experiment.
type ExperimentCounts struct {
	Experiment string
	Period
	// The period is the longest of the stretches that have its shares and policies. The others
	// have InterruptedPages.
	Pages, InterruptedPages, Stretches int64

	OtherPeriods []Period // the longest stretch of all other shares or policies
	EndMS        int64    // windows have closed up to this time
	Arms         map[string]*ArmCounts
	// StrayActions estimates for each window the actions that users have posted after a login
	// without naming a page. They count for the wrong arm, or for none.
	StrayActions []int64
	Matches      [][]Matches // by window, of the actions since the period began

	// These count in the period's time, whatever the experiment.
	Rows, LostRows                 int64
	UnassignedPages, RepeatedPages int64
}

// ArmCounts has the counts of an arm.
type ArmCounts struct {
	Users  int64         // with a page
	Labels [][]UserGroup // by window

	Pages, FailedRequests int64
}

// UserGroup stands for users with equal counts of a label, who have a page whose window has closed.
type UserGroup struct {
	Users int64
	// Actions are all that a user has posted from the first page on, also with items that no page
	// has shown. EarlierActions are from before the experiment.
	Actions, EarlierActions int64
	Value, EarlierValue     float64 // the sums of these actions' values
	// Of the pages whose window has closed, a user has seen Impressions items. Labelled of them
	// have got the label.
	Impressions, Labelled int64
}
