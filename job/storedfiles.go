package job

// StoredFiles names the copy of a program's files that its submission has stored. It travels
// beside the job: it decides neither a digest nor whether a submission is a repeat.
type StoredFiles struct {
	// Archive is the URL of the copy. In a checkpoint, it is relative to the store. It is empty if
	// the job has an uploaded project instead.
	Archive string `json:"archive,omitempty"`
	Count   int    `json:"count,omitempty"` // of the files, including the program's own
	// StoredMs is the Unix time at which the command began to load the program from these files.
	StoredMs int64  `json:"stored_ms,omitempty"`
	Commit   string `json:"commit,omitempty"` // of the program's git repository; empty: unknown
	Dirty    bool   `json:"dirty,omitempty"`  // the files were not those of the commit
	// OnCluster says that the workers may have their own versions of files, such as a list of
	// paths. It is false in a local run.
	OnCluster bool `json:"on_cluster,omitempty"`
}
