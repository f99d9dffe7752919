package main

import (
	"context"
	"fmt"

	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/project"
	"github.com/ringleader-dev/ringleader/job"
)

// uploadedProject is a project that the coordinators have stored.
type uploadedProject struct {
	*project.Project
	url string
}

// sendProject uploads the project of a program, and makes the program refer to the upload. The jobs
// of one command get the same files, also if they are edited meanwhile.
func (s *submitter) sendProject(ctx context.Context, program *job.Program) error {
	selection := job.Program{File: program.File, Project: program.Project, Include: program.Include, Environment: program.Environment}
	uploaded, known := s.projects[selection]
	if !known {
		files, err := project.Collect(selection)
		if err != nil {
			return exitcode.With(exitcode.Input, err)
		}
		printNotes(s.warn, files.Notes)
		cl, err := s.client()
		if err != nil {
			return err
		}
		url, err := cl.StoreProject(ctx, files.Digest(), func() ([]byte, error) {
			count, size := files.Size()
			fmt.Fprintf(s.warn, "uploading the project: %d files, %d KiB\n", count, (size+1023)>>10)
			return files.Pack()
		})
		if err != nil {
			return exitcode.WithStatus(err)
		}
		uploaded = uploadedProject{files, url}
		s.projects[selection] = uploaded
	}
	uploaded.Attach(program, uploaded.url)
	return nil
}
