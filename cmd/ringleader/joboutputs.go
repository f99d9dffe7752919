package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringleader-dev/ringleader/app/cli"
	"github.com/ringleader-dev/ringleader/app/gateway/api"
	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/app/runs"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/curves"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore/outputs"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/printable"
)

func jobOutputs() *cobra.Command {
	var cluster clusterFlags
	var dir string
	var only []string
	var asJSON bool
	cmd := &cobra.Command{
		Use: "outputs RUN", Short: "List or download the files that a program's evaluate has written",
		Long: cli.AboutRuns + fmt.Sprintf(`

A job keeps what evaluate writes to its folder of outputs: the newest version of
each file, up to %d files and %s. The runs of a store share that folder, so a
warning names the files that a different run has written.`, outputs.MaxFiles, printable.Bytes(outputs.MaxBytes)),
		Example: "  ringleader job outputs job-abcdefghij\n  ringleader job outputs job-abcdefghij --dir results\n" +
			"  ringleader job outputs run --only plots --dir results",
		RunE: func(cmd *cobra.Command, args []string) error {
			if _, err := os.Lstat(dir); dir != "" && !errors.Is(err, fs.ErrNotExist) {
				return exitcode.With(exitcode.Input, fmt.Errorf("--dir %s: it exists; want a new directory", dir))
			}
			coordinators := cluster.connect()
			defer coordinators.close()
			ctx, out := cmd.Context(), cmd.OutOrStdout()
			run, err := coordinators.findExistingRun(ctx, args[0])
			if err != nil {
				return err
			}
			if run.job != nil && api.DescribeJob(run.job).HasFailedEvaluation() {
				printNotes(cmd.ErrOrStderr(), []string{printable.Escape("all outputs are of earlier steps: " + run.job.Reason)})
			}
			store, _, err := run.opener.Stores.OpenRun(ctx, run.url)
			if err != nil {
				return err
			}
			defer store.Close()
			number := run.opener.Stores.Names().FindNumber(ctx, run.newRequest())
			files, err := outputs.ListOfRun(ctx, store, number)
			if err != nil {
				return open.WithStoreCode(err)
			}
			if run.job == nil && len(files) > 0 {
				// The outputs do not need the curves.
				if all, err := runs.ReadRunCurves(ctx, run.opener.Stores, run.url, number); err == nil {
					noteUnevaluated(cmd.ErrOrStderr(), args[0], all)
				} else {
					printNotes(cmd.ErrOrStderr(), []string{printable.Escape("cannot tell whether the last step was evaluated: " + err.Error())})
				}
			}
			if files, err = selectOutputs(files, only); err != nil {
				return exitcode.With(exitcode.Input, err)
			}
			warnOfOtherRuns(cmd.ErrOrStderr(), files)
			if dir != "" && len(files) == 0 {
				return exitcode.With(exitcode.Input, fmt.Errorf("%s has no outputs", args[0]))
			} else if dir != "" {
				renamed := renameClashes(files)
				if err := downloadOutputs(ctx, store, files, renamed, dir); err != nil {
					return err
				}
				for _, name := range slices.Sorted(maps.Keys(renamed)) {
					printNotes(cmd.ErrOrStderr(), []string{printable.Escape(fmt.Sprintf("%s is a file and a folder; the file is written as %s", name, renamed[name]))})
				}
				fmt.Fprintf(cmd.ErrOrStderr(), "wrote these files into %s:\n", dir)
			}
			if len(files) == 0 && !asJSON {
				_, err := fmt.Fprintf(cmd.ErrOrStderr(), "%s has no outputs\n", args[0])
				return err
			}
			return cli.PrintList(out, asJSON, files, "NAME\tSIZE\tSTORED", func(f outputs.File) string {
				return printable.Escape(f.Name) + "\t" + printable.Bytes(f.Size) + "\t" + f.Modified.Local().Format(time.DateTime)
			})
		},
	}
	cmd.Flags().StringVar(&dir, "dir", "", "DIR: download the files into this new directory")
	cmd.Flags().StringArrayVar(&only, "only", nil, "NAME: only this file, or the files in this folder (repeatable)")
	cli.AddJSONSwitch(cmd, &asJSON)
	cluster.registerFlags(cmd)
	cmd.ValidArgsFunction = completeID(&cluster, listJobIDs)
	return cmd
}

// warnOfOtherRuns prints each of the files' warnings once.
func warnOfOtherRuns(w io.Writer, files []outputs.File) {
	names := map[string][]string{} // by warning
	for _, f := range files {
		if f.Warning != "" {
			names[f.Warning] = append(names[f.Warning], f.Name)
		}
	}
	for _, warning := range slices.Sorted(maps.Keys(names)) {
		fmt.Fprintf(w, "warning: %s: %s\n", printable.QuoteNames(names[warning]), printable.Escape(warning))
	}
}

// noteUnevaluated says if a run's results are of an earlier step than its last. A store does not
// know why.
func noteUnevaluated(w io.Writer, run string, all []curves.Series) {
	if last, evaluated, found := curves.FindUnevaluated(all); found {
		printNotes(w, []string{printable.Escape(fmt.Sprintf(
			"%s has trained %d steps, and its last evaluation is of step %d: a later one has failed, or has not ended", run, last, evaluated))})
	}
}

// selectOutputs returns the files that have one of these names, or lie in such a folder. Without
// names it returns all.
func selectOutputs(files []outputs.File, names []string) ([]outputs.File, error) {
	isIn := func(f outputs.File, name string) bool {
		return strings.HasPrefix(f.Name+"/", strings.TrimSuffix(name, "/")+"/")
	}
	for _, name := range names {
		if !slices.ContainsFunc(files, func(f outputs.File) bool { return isIn(f, name) }) {
			return nil, fmt.Errorf("--only %q: no output has this name or lies in this folder; without --only, all are listed", name)
		}
	}
	return slices.DeleteFunc(files, func(f outputs.File) bool {
		return len(names) > 0 && !slices.ContainsFunc(names, func(name string) bool { return isIn(f, name) })
	}), nil
}

// renameClashes returns other names for the files whose name is also that of a folder. Two
// evaluations may have written them.
func renameClashes(files []outputs.File) map[string]string {
	folders, taken, renamed := map[string]bool{}, map[string]bool{}, map[string]string{}
	for _, f := range files {
		taken[f.Name] = true
		for dir := path.Dir(f.Name); dir != "."; dir = path.Dir(dir) {
			folders[dir], taken[dir] = true, true
		}
	}
	for _, f := range files {
		if name := f.Name; folders[name] {
			for taken[name] {
				name += "~"
			}
			renamed[f.Name], taken[name] = name, true
		}
	}
	return renamed
}

// downloadOutputs writes files into a new directory, which appears when it is complete.
func downloadOutputs(ctx context.Context, store checkpoints.Store, files []outputs.File, renamed map[string]string, dir string) error {
	dir = filepath.Clean(dir)
	unfinished := filepath.Join(filepath.Dir(dir), ".unfinished-"+rand.Text())
	defer os.RemoveAll(unfinished)
	for _, f := range files {
		err := downloadOutput(ctx, store, f.Name, filepath.Join(unfinished, cmp.Or(renamed[f.Name], f.Name)))
		switch {
		case ctx.Err() != nil:
			return exitcode.With(exitcode.Interrupted, fmt.Errorf("interrupted; %s was not written", dir))
		case checkpoints.HasKind(err):
			return open.WithStoreCode(err)
		case err != nil:
			return exitcode.With(exitcode.Input, fmt.Errorf("--dir %s: write %s: %w", dir, f.Name, err))
		}
	}
	return os.Rename(unfinished, dir)
}

func downloadOutput(ctx context.Context, store checkpoints.Store, name, target string) error {
	body, err := outputs.Open(ctx, store, name)
	if err != nil {
		return err
	}
	defer body.Close()
	if err := os.MkdirAll(filepath.Dir(target), 0o777); err != nil {
		return err
	}
	file, err := os.Create(target)
	if err != nil {
		return err
	}
	_, err = io.Copy(file, body)
	return errors.Join(err, file.Close())
}
