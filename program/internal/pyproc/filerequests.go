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
	// FindsOutputs reads a stored file from the disk if it is no module, and changes before its
	// first read. The new job's copy will lack it.
	FindsOutputs bool `json:"finds_outputs"`
}

// Op implements Request.
func (ServeFilesRequest) Op() string { return "serve_files" }

// EnterDirectoryRequest makes the interpreter change to the first of Folders that has all Paths,
// unless its working directory has them. It comes before a ServeFilesRequest. A second one changes
// nothing, and reports whether the first choice is outdated.
type EnterDirectoryRequest struct {
	Paths   []string `json:"paths"`
	Folders []string `json:"folders"`
}

// Op implements Request.
func (EnterDirectoryRequest) Op() string { return "enter_directory" }
