package project

// Warning says that a job may not run with the files or the variables that it was submitted with.
// Unlike other notes, a run's summary repeats it, and a command that loads a trained program shows
// it.
type Warning struct {
	Kind WarningKind `json:"kind"`
	Text string      `json:"text"`
}

// WarningKind says what a Warning is about.
type WarningKind string

// The kinds of warnings.
const (
	// OfFiles: some files or variables differ, or are not stored.
	OfFiles WarningKind = "files"
	// OfOutputs names files that a loading has written while its copy differed from the disk. Later
	// loadings may find them, and so not repeat the warning.
	OfOutputs WarningKind = "outputs"
)
