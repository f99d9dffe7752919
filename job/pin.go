package job

import "github.com/ringleader-dev/ringleader"

// Pin is what a job lacks if its submitter cannot read the data. The first worker finds it out.
type Pin struct {
	DataDigest string // content digest of the data set, for What
	Examples   int    // for What.Program
	Numerics   string // for What.Program
	Shuffle    string // for What.Program
	DataSample string // for What.Program
	Start      Start  // for What
	ResumeURL  string // checkpoint to continue from, or empty
	ResumeStep ringleader.Step
}
