package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringleader-dev/ringleader/app/cli"
	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/coordinator/client"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/printable"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/job/project"
)

// listTravellingFiles is job submit --dry-run. It calls no coordinator.
func (s *submitFlags) listTravellingFiles(cmd *cobra.Command, file string) error {
	if s.wait || len(s.sweep) > 0 {
		return exitcode.With(exitcode.Usage, errors.New("--dry-run lists the files of one job: want no --wait and no --sweep"))
	}
	if file == "" {
		return exitcode.With(exitcode.Usage, errors.New("--dry-run lists the files of a job file: want FILE"))
	}
	spec, notes, err := open.ReadJob(file, s.set)
	if err != nil {
		return err
	}
	warn, program := cmd.ErrOrStderr(), spec.What.Program
	out, list := cmd.OutOrStdout(), []cli.Fields{}
	printNotes(warn, notes)
	listFile := func(name string, size int) {
		if list = append(list, cli.Fields{"name": name, "bytes": size}); !s.waiting.asJSON {
			fmt.Fprintf(out, "%9d  %s\n", size, printable.Escape(name))
		}
	}
	switch {
	case !spec.What.HasProgram() || program.Archive != "":
		fmt.Fprintln(warn, "no files travel with this job; nothing was submitted")
	case program.Project == "":
		if files := s.previewCopy(cmd.Context(), spec, warn); files != nil {
			for name, size := range files.Files().ListFiles() {
				listFile(name, size)
			}
		} else {
			listFile(filepath.Base(program.File), len(program.Source))
		}
		fmt.Fprintln(warn, "nothing was submitted")
	default:
		files, err := project.Collect(program)
		if err != nil {
			return exitcode.With(exitcode.Input, fmt.Errorf("job file %s: %w", file, err))
		}
		for name, size := range files.ListFiles() {
			listFile(name, size)
		}
		for _, left := range files.Left {
			why := "stays"
			if left.Ignored {
				why = "ignored"
			}
			fmt.Fprintf(warn, "%9s  %s\n", why, printable.Escape(left.Name))
		}
		printNotes(warn, files.Notes)
		count, size := files.Size()
		fmt.Fprintf(warn, "%d files, %d KiB; nothing was submitted\n", count, (size+1023)>>10)
	}
	if s.waiting.asJSON {
		return cli.WriteJSON(out, "-", list)
	}
	return nil
}

// previewCopy returns the files that a job without a project would store. It returns nil if that is
// only the program's file, or if this machine cannot tell.
func (s *submitFlags) previewCopy(ctx context.Context, spec job.Spec, warn io.Writer) *project.Copy {
	program := spec.What.Program
	if s.noStoreFiles || !filepath.IsAbs(program.File) {
		fmt.Fprintln(warn, "only the program's file travels, since the job has no what.program.project")
		return nil
	}
	if !s.onWorker && program.Environment == "" && spec.How.Secrets == "" {
		storing := open.Opening{Opener: opener, JobOptions: open.JobOptions{StoresFiles: true}}
		m, err := storing.PinData(ctx, &spec)
		if err == nil {
			printNotes(warn, m.Notes())
			return open.DescribeProgram(m).Copy
		}
		if !open.IsOutOfReach(err) {
			printNotes(warn, []string{printable.Escape("the program does not load, so the list lacks the files that it uses: " + err.Error())})
			return nil
		}
	}
	files, warnings := project.CaptureTracked(program, time.Now())
	printNotes(warn, append(warnings, "a worker opens the job, so it stores the Python files that git tracks below the program's folder"))
	return files
}

func jobDownload() *cobra.Command {
	var dir string
	cmd := &cobra.Command{
		Use: "download ID", Short: "Download a job's files into a new directory",
		Long:    "These are the job's uploaded project, or the files that its submission has stored. Whoever may read the job's weights can download them.",
		Example: "  ringleader job download job-abcdefghij --dir study",
	}
	cmd.Flags().StringVar(&dir, "dir", "", "DIR: new directory for the files (required)")
	return clusterCommand(cmd, listJobIDs, func(ctx context.Context, cl *client.Client, args []string, out io.Writer) error {
		if _, err := os.Lstat(dir); !errors.Is(err, fs.ErrNotExist) {
			return exitcode.With(exitcode.Input, fmt.Errorf("--dir %s: it exists; want a new directory", dir))
		}
		j, err := cl.Get(ctx, args[0])
		if err != nil {
			return err
		}
		spec, err := job.FromCanonical(j.Spec)
		if err != nil {
			return err
		}
		url := cmp.Or(spec.What.Program.Archive, j.StoredFiles.GetArchive())
		if url == "" {
			return exitcode.With(exitcode.Input, fmt.Errorf("job %s has no project or stored files; `ringleader job show %[1]s --json` has all that was submitted", j.Id))
		}
		var packed bytes.Buffer
		if err := cl.ReadProject(ctx, url, &packed); err != nil {
			return err
		}
		files, err := project.Read(&packed, path.Base(url))
		if err == nil {
			files.DropIndex()
			err = files.UnpackNew(dir)
		}
		if err != nil {
			return exitcode.With(exitcode.Input, fmt.Errorf("unpack %s: %w", url, err))
		}
		count, _ := files.Size()
		_, err = fmt.Fprintf(out, "wrote %d files into %s\n", count, dir)
		return err
	})
}
