package program

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/internal/printable"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/job/project"
	"github.com/ringleader-dev/ringleader/program/internal/pyproc"
)

// A program runs in its project, in what.program.directory, or else in the working directory of its
// worker. If that folder lacks a relative path that the opening has read, the program moves to one
// of the job's job.WorkingFolders. The interpreter decides that, because it has the permissions of
// the program. A worker compares its data with the job in any folder.
//
// The program also moves to a folder that it may not write, although a later relative write then
// fails with advice. In its usual folder it might create a missing file with other content, do
// without it, or read another job's stale copy, and the comparison does not see a file that only
// later steps use. Comparing the recorded paths of both folders would not make it safe to stay, or
// to return after the write: they include neither the files that the program only tests for, nor
// those that it first opens in a later step.
//
// The choice ignores the content of files, and a changed one only causes a warning. A program may
// rewrite a file that it has read, such as its best score. If that kept it out of the folder, it
// would lose all its other files at the next restart of its worker.

// movedWords begin the note about such a move.
const movedWords = "the program runs in the working directory "

// returnedNote is the note about a program that could not load after a move.
const returnedNote = movedWords + "in which it was started, because it lacks a permission in the folder " +
	"that has its data. Check that it reads the same files in both."

// lacksPermission reports whether a program has failed as in a folder that it may not write.
func lacksPermission(err error) bool {
	text := err.Error()
	return strings.Contains(text, "Permission denied") || strings.Contains(text, "Read-only file system")
}

// readFolders returns the working folders of the job, or of the run that a command continues.
func (o *Options) readFolders() job.WorkingFolders {
	if o.Copy != nil {
		return o.Copy.Record.Folders
	}
	return o.Files.Folders
}

// prepareFiles gives an interpreter its working directory and the job's stored files. It returns a
// note if the directory has changed.
func (l loader) prepareFiles(ctx context.Context) (note string, _ error) {
	note, err := l.enterDirectory(ctx)
	if err != nil || l.options.served == nil {
		return note, err
	}
	return note, l.call(ctx, *l.options.served, nil)
}

// errOutdatedHeadStart says that the program needs a new interpreter. Changing the folder after the
// imports would undo a library's own change, and would not change what a library has read there.
var errOutdatedHeadStart = errors.New("the head start has run its imports in another working directory")

func (l loader) enterDirectory(ctx context.Context) (note string, _ error) {
	request := pyproc.EnterDirectoryRequest{Paths: []string{}, Folders: []string{}}
	o := l.options
	if recorded := o.readFolders(); recorded.Paths != "" && !o.keepsDirectory {
		folders := []string{recorded.Opened, recorded.Resumed}
		if isCommand := o.Job == ""; isCommand {
			here, _ := os.Getwd() // a removed one has no files
			folders = append(folders, here)
		}
		request.Paths = recorded.ListPaths()
		request.Folders = slices.DeleteFunc(folders, func(folder string) bool { return folder == "" })
	}
	var entered struct {
		Folder, Missing string
		Outdated        bool
	}
	if err := l.call(ctx, request, &entered); err != nil {
		return "", err
	}
	if entered.Outdated {
		return "", errOutdatedHeadStart
	}
	if entered.Folder == "" {
		return "", nil
	}
	return fmt.Sprintf("%s%s, because its usual one lacks %q", movedWords, printable.Escape(entered.Folder), entered.Missing), nil
}

func (p *Program) noteDirectory() {
	switch {
	case p.moved == "":
	case p.options.Advise:
		p.Notes = append(p.Notes, p.moved)
	default:
		p.options.warn(project.Warning{Kind: project.OfDirectory, Text: p.moved})
	}
}

// RecordFolders sets Description.Folders for a program that was opened with Options.Advise. If the
// job stores files, CaptureFiles comes first.
func (p *Program) RecordFolders() {
	o := &p.options
	here, _ := os.Getwd() // a removed one is not recorded
	isTemporary := o.served != nil && strings.HasPrefix(p.directory, o.served.Tree)
	if earlier := o.readFolders(); earlier.Paths != "" && (o.KeepsCopy || isTemporary) {
		if !isTemporary && p.directory != earlier.Opened {
			here = p.directory
		}
		p.Folders = earlier.ResumeIn(here)
		return
	}
	if isTemporary || o.What.Program.Archive != "" {
		return
	}
	var paths []string
	for _, name := range project.ListUnstored(p.Copy, p.relative) {
		if path, err := filepath.Rel(p.directory, name); err == nil && o.redactor.Hide(name) == name {
			paths = append(paths, path)
		}
	}
	p.Folders = job.NewWorkingFolders(p.directory, paths)
}
