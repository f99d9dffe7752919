package pyproc

// The command of a local run lends interpreters to its workers with these requests: see loan.go.

// SharingRequest asks an interpreter that has loaded its program for its Sharing.
type SharingRequest struct{}

// Sharing says whether clones of an interpreter can replace those that workers would load.
type Sharing struct {
	NeedsJob bool `json:"needs_job"` // the loading has looked for $RINGLEADER_JOB_ID
	// IsExclusive is true if it has left something that clones would share, such as a socket, a
	// child process or a temporary file.
	IsExclusive bool `json:"is_exclusive"`

	// Two loadings of one program are compared by these fields.
	Inputs  string `json:"inputs"`  // hash of the names and stamps of the files that it has read
	Names   string `json:"names"`   // hash of the strings and paths among the user's globals
	Written int64  `json:"written"` // bytes, including those that it has printed
}

// CloneRequest forks another interpreter that has loaded the program.
type CloneRequest struct {
	Files map[string]string `json:"files"` // see OpenRequest
	// IsGuest gives the clone of a script a copy of OpenRequest.Scratch, in a mount namespace.
	IsGuest bool `json:"is_guest"`
}

// adoptRequest comes with the pipe to which a borrowed interpreter prints from now on.
type adoptRequest struct {
	Job string `json:"job"`
}

func (SharingRequest) Op() string { return "describe_sharing" }
func (CloneRequest) Op() string   { return "clone" }
func (adoptRequest) Op() string   { return "adopt" }
