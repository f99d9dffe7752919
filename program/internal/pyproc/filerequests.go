package pyproc

// ServeFilesRequest makes the interpreter and its forks use a job's stored files. It comes before
// the program is opened.
type ServeFilesRequest struct {
	Tree  string `json:"tree"` // see project.Copy.Unpack
	Index string `json:"index"`
	// If the program does not run where it was submitted, its paths begin with MovedTo instead of
	// MovedFrom.
	MovedFrom string `json:"moved_from"`
	MovedTo   string `json:"moved_to"`
	Always    bool   `json:"always"` // all stored files come from the copy after the loading too
	// See job.StoredFiles.
	StoredMs  int64 `json:"stored_ms"`
	OnCluster bool  `json:"on_cluster"`
	// FindsOutputs reads a stored file from the disk if it is no module, and a child process may
	// have changed it before its first read. The new job's copy will lack it.
	FindsOutputs bool     `json:"finds_outputs"`
	Waived       []string `json:"waived"`  // the job's waivers of objections
	Written      []string `json:"written"` // names the files that the job has written
}

// Op implements Request.
func (ServeFilesRequest) Op() string { return "serve_files" }
