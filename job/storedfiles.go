package job

import (
	"strings"

	"github.com/ringleader-dev/ringleader/job/internal/check"
)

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
	// Folders is set for a job without a copy too.
	Folders WorkingFolders `json:"folders,omitzero"`
}

// WorkingFolders says where the relative paths of a program have led. It is zero for a program that
// has read none.
type WorkingFolders struct {
	Opened  string `json:"opened,omitempty"`  // the working directory of the job's opening
	Resumed string `json:"resumed,omitempty"` // that of a command that has resumed it elsewhere
	Paths   string `json:"paths,omitempty"`   // that the opening has read, with | between them
}

// MaxRelativePaths bounds the bytes of WorkingFolders.Paths, which each checkpoint has.
const MaxRelativePaths = 1024

// NewWorkingFolders returns the record of an opening, with the first paths that fit into it.
func NewWorkingFolders(opened string, paths []string) WorkingFolders {
	var kept []string
	room := MaxRelativePaths
	for _, path := range paths {
		if len(path) < room && check.IsPrintable(path) && !strings.Contains(path, "|") {
			kept = append(kept, path)
			room -= len(path) + 1
		}
	}
	if kept == nil || !isFolderName(opened) {
		return WorkingFolders{}
	}
	return WorkingFolders{Opened: opened, Paths: strings.Join(kept, "|")}
}

// ListPaths returns the elements of Paths.
func (f WorkingFolders) ListPaths() []string {
	return strings.FieldsFunc(f.Paths, func(r rune) bool { return r == '|' })
}

// ResumeIn returns the record for a job that a command resumes in a folder.
func (f WorkingFolders) ResumeIn(folder string) WorkingFolders {
	if f.Paths != "" && folder != f.Opened && isFolderName(folder) {
		f.Resumed = folder
	}
	return f
}

func isFolderName(name string) bool {
	return name != "" && len(name) <= 4096 && check.IsPrintable(name)
}
