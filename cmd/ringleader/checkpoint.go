package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringleader-dev/ringleader/app/cli"
	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/app/recommend"
	"github.com/ringleader-dev/ringleader/app/runs"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/safetensors"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/objection"
	"github.com/ringleader-dev/ringleader/internal/printable"
)

// newCheckpoint returns the group, with the recommender's subcommands after the first one.
func newCheckpoint(ofRecommender []*cobra.Command) *cobra.Command {
	subcommands := slices.Concat([]*cobra.Command{checkpointList()}, ofRecommender, []*cobra.Command{
		checkpointShow(), checkpointVerify(), checkpointDigest(), checkpointExport(), checkpointImport(), checkpointKeep(), checkpointPrune(),
	})
	return cli.NewGroup("checkpoint", "List, check, export, import, keep and prune checkpoints", cli.AboutRuns,
		"  ringleader checkpoint list demo-run/faulted\n  ringleader checkpoint verify s3://bucket/run",
		subcommands...)
}

func checkpointList() *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use: "list RUN", Short: "List the checkpoints of a run",
		Long: `
A store can hold several runs. The checkpoints of the named run come first. The column
RUN shows which runs have written each checkpoint, and METRIC marks the best one of each run.`,
		Example: "  ringleader checkpoint list demo-run/faulted\n  ringleader checkpoint list s3://bucket/run --json",
	}
	addRunE(cmd, func(cmd *cobra.Command, run foundRun) error {
		list, err := runs.ListRunCheckpoints(cmd.Context(), run.opener.Stores, run.url, int(run.job.GetRun()))
		if err != nil {
			return err
		}
		for i, c := range list {
			// A job means its record, and a later job may have continued its run.
			if run.job != nil && c.Metric != "" {
				list[i].Best = c.Directory == run.job.Best.GetDirectory()
			}
		}
		const header = "STEP\tSTATE DIGEST\tJOB DIGEST\tSIZE\tFILES\tWRITTEN\tRUN\tMETRIC\tDIRECTORY"
		return cli.PrintList(cmd.OutOrStdout(), asJSON, list, header, func(c runs.RunCheckpoint) string {
			if c.Error != "" {
				return fmt.Sprintf("%d\t-\t-\t-\t-\t-\t%s\t-\t%s (%s)", c.Step, formatRuns(c.Runs), c.Directory, c.Error)
			}
			return fmt.Sprintf("%d\t%s\t%s\t%.1f MiB\t%d\t%s\t%s\t%s\t%s", c.Step, c.StateDigest, c.JobDigest,
				float64(c.Bytes)/(1<<20), c.Files, c.Written.Format(time.DateTime), formatRuns(c.Runs), formatScore(c), c.Directory)
		}, "JOB DIGEST", "FILES", "SIZE", "STATE DIGEST", "METRIC", "DIRECTORY")
	})
	return cli.AddJSONSwitch(cmd, &asJSON)
}

// formatRuns lists the numbers of some runs. A nightly job may have added hundreds.
func formatRuns(numbers []int) string {
	if len(numbers) > 3 {
		return fmt.Sprintf("%d,...,%d", numbers[0], numbers[len(numbers)-1])
	}
	var words []string
	for _, n := range numbers {
		words = append(words, strconv.Itoa(n))
	}
	return cmp.Or(strings.Join(words, ","), "-")
}

func formatScore(c runs.RunCheckpoint) string {
	if c.Value == nil && len(c.BestOf) == 0 {
		return "-"
	}
	if c.Value == nil {
		return "(best of run " + formatRuns(c.BestOf) + ")"
	}
	text := fmt.Sprintf("%s %.6g", printable.Escape(c.Metric), *c.Value)
	if c.Best {
		text += " (best)"
	} else if len(c.BestOf) > 0 {
		text += " (best of run " + formatRuns(c.BestOf) + ")"
	}
	return text
}

// addRunE gives a command its RunE, which calls do with the run that the argument names, and the
// flags with which it finds jobs.
func addRunE(cmd *cobra.Command, do func(*cobra.Command, foundRun) error) *cobra.Command {
	var cluster clusterFlags
	cluster.registerFlags(cmd)
	cmd.ValidArgsFunction = completeRun(&cluster)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		coordinators := cluster.connect()
		defer coordinators.close()
		run, err := coordinators.findExistingRun(cmd.Context(), args[0])
		if err != nil {
			return err
		}
		return do(cmd, run)
	}
	return cmd
}

// withNewest makes a function for addRunE get the newest checkpoint of a job in the place of its
// run.
func withNewest(do func(*cobra.Command, foundRun) error) func(*cobra.Command, foundRun) error {
	return func(cmd *cobra.Command, run foundRun) (err error) {
		if run.url, err = run.findNewest(); err != nil {
			return err
		}
		return do(cmd, run)
	}
}

func checkpointShow() *cobra.Command {
	var asJSON bool
	cmd := addRunE(&cobra.Command{
		Use: "show RUN", Short: "Show the state, the files and the tensors of a checkpoint",
		Long:    "RUN may also be an exported file. The command then shows the step and the digests in its header.",
		Example: "  ringleader checkpoint show demo-run/faulted\n  ringleader checkpoint show model.safetensors",
	}, withNewest(func(cmd *cobra.Command, run foundRun) error {
		c, err := run.opener.Stores.LoadCheckpoint(cmd.Context(), run.url, cmd.ErrOrStderr())
		if err != nil {
			return err
		}
		if asJSON {
			return cli.WriteJSON(cmd.OutOrStdout(), "-", describeCheckpoint(c))
		}
		return printCheckpoint(cmd.OutOrStdout(), c)
	}))
	showRun := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		// A key comes before a file that has its name, unless that is a model's.
		if info, err := os.Stat(args[0]); err == nil && info.Mode().IsRegular() {
			err := showModelFile(cmd.OutOrStdout(), args[0], info.Size(), asJSON)
			if !errors.Is(err, safetensors.ErrFormat) || filepath.Ext(args[0]) == ".safetensors" {
				return exitcode.With(exitcode.Input, err)
			}
		}
		return showRun(cmd, args)
	}
	return cli.AddJSONSwitch(cmd, &asJSON)
}

// showModelFile prints where an exported file comes from.
func showModelFile(w io.Writer, name string, size int64, asJSON bool) error {
	file, err := os.Open(name)
	if err != nil {
		return err
	}
	defer file.Close() // it is only read
	from, err := checkpoints.ReadProvenance(file, size)
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	result := cli.Fields{"file": name, "step": from.Step, "state_digest": from.State, "job_digest": from.Job}
	return cli.PrintValue(w, asJSON, result, "file            %s\nstep            %d\nstate digest    %s\njob digest      %s\n",
		printable.Escape(name), from.Step, printable.Escape(from.State), printable.Escape(from.Job))
}

// identifyCheckpoint returns the fields that the JSON of all commands has about a checkpoint.
func identifyCheckpoint(c *open.Checkpoint) cli.Fields {
	return cli.Fields{"checkpoint": c.URL, "step": c.Manifest.Step, "state_digest": c.Manifest.State.String(), "job_digest": c.Manifest.Job.String()}
}

// describeCheckpoint returns the JSON for the text of printCheckpoint.
func describeCheckpoint(c *open.Checkpoint) cli.Fields {
	files, tensors, parameters := []cli.Fields{}, []cli.Fields{}, 0
	for _, f := range c.Manifest.Files {
		files = append(files, cli.Fields{"name": f.Name, "bytes": f.Size, "sha256": f.SHA256})
	}
	for _, p := range c.State.ModelTensors() {
		tensors = append(tensors, cli.Fields{"name": p.Name, "shape": append([]int{}, p.Shape...), "dtype": p.Type})
		parameters += len(p.Data) / p.Type.Size()
	}
	d, scalars := identifyCheckpoint(c), c.State.Scalars
	maps.Copy(d, cli.Fields{
		"numerics_class": c.Manifest.Numerics, "users": scalars.Users, "tokens": scalars.Tokens,
		"ledger": fmt.Sprintf("%016x", scalars.Ledger), "files": files, "tensors": tensors, "parameters": parameters,
	})
	if passes := listPasses(c); passes != nil {
		d["passes"] = passes
	}
	return d
}

// listPasses returns the lowest and the highest pass of the shards over a stream, or nil.
func listPasses(c *open.Checkpoint) []int64 {
	positions, _ := c.State.Scalars.Positions.List()
	return open.ListPasses(positions)
}

func printCheckpoint(w io.Writer, c *open.Checkpoint) error {
	fmt.Fprintf(w, "checkpoint      %s\nstep            %d\nstate digest    %s\njob digest      %s\n",
		c.URL, c.State.Step, c.State.Digest(), c.Manifest.Job)
	fmt.Fprintf(w, "numerics class  %s\nusers trained   %d\ntokens          %d\nledger          %016x\n",
		printable.Escape(c.Manifest.Numerics), c.State.Scalars.Users, c.State.Scalars.Tokens, c.State.Scalars.Ledger)
	if passes := listPasses(c); passes != nil {
		fmt.Fprintf(w, "passes          %s\n", open.FormatPasses(passes))
	}
	t := tabwriter.NewWriter(w, 0, 4, 2, ' ', 0)
	for _, f := range c.Manifest.Files {
		fmt.Fprintf(t, "file\t%s\t%d bytes\tsha256 %s\n", f.Name, f.Size, f.SHA256)
	}
	parameters := 0
	for _, p := range c.State.ModelTensors() {
		dtype := string(p.Type)
		if p.Type == safetensors.F32 {
			dtype = "float32"
		}
		fmt.Fprintf(t, "tensor\t%s\t%v\t%s\n", printable.Escape(p.Name), p.Shape, dtype)
		parameters += len(p.Data) / p.Type.Size()
	}
	if err := t.Flush(); err != nil {
		return err
	}
	_, err := fmt.Fprintf(w, "parameters      %d\n", parameters)
	return err
}

func checkpointVerify() *cobra.Command {
	var all bool
	cmd := &cobra.Command{
		Use: "verify RUN", Short: "Read a checkpoint, and compare each file with the manifest's hash",
		Long: "If a checkpoint is damaged, the exit code is 3.",
		Example: "  ringleader checkpoint verify s3://bucket/run/step-00000300-1234abcd\n" +
			"  ringleader checkpoint verify s3://bucket/run --all",
	}
	addRunE(cmd, func(cmd *cobra.Command, run foundRun) (err error) {
		if !all {
			if run.url, err = run.findNewest(); err != nil {
				return err
			}
		}
		return runs.VerifyCheckpoints(cmd.Context(), run.opener.Stores, run.url, all, cmd.OutOrStdout())
	})
	cmd.Flags().BoolVar(&all, "all", false, "verify all checkpoints of a run, not only the newest")
	return cmd
}

func checkpointDigest() *cobra.Command {
	var asJSON bool
	cmd := addRunE(&cobra.Command{
		Use: "digest RUN", Short: "Compute and print the state digest of a checkpoint",
		Long:    "Two checkpoints with the same state digest have identical weights and optimizer state.",
		Example: "  ringleader checkpoint digest demo-run/faulted",
	}, withNewest(func(cmd *cobra.Command, run foundRun) error {
		c, err := run.opener.Stores.VerifyCheckpoint(cmd.Context(), run.url, cmd.ErrOrStderr())
		if err == nil {
			err = cli.PrintValue(cmd.OutOrStdout(), asJSON, identifyCheckpoint(c), "%s\n", c.Manifest.State)
		}
		return err
	}))
	return cli.AddJSONSwitch(cmd, &asJSON)
}

func checkpointExport() *cobra.Command {
	var asJSON bool
	var out, dir, data, asOf string
	var set []string
	cmd := &cobra.Command{
		Use: "export RUN", Short: "Write the model of a checkpoint to a safetensors file or a directory",
		Long: `
The file contains all of the model's tensors by name, including frozen ones.

With --dir, the function export(model, directory) of the job's program writes the model
in its own way, for example as a LoRA adapter. The program loads from the files that
the run has stored. If its data or Python has moved, --set names the new place.

With --dir and --data, the command exports a PinnerFormer, the item vectors and the
users' histories, for the PyTorch module in ringleader.pinnerformer.`,
		Example: "  ringleader checkpoint export demo-run/faulted --out model.safetensors\n" +
			"  ringleader checkpoint export job-abcdefghij --out model.safetensors\n" +
			"  ringleader checkpoint export run --dir exported --data shop\n" +
			"  ringleader checkpoint export lora-run --dir adapter --allow-programs",
	}
	addRunE(cmd, func(cmd *cobra.Command, run foundRun) error {
		if (out == "") == (dir == "") {
			return exitcode.With(exitcode.Usage, errors.New("want either --out FILE or --dir DIR"))
		}
		if data != "" && dir == "" || data == "" && cmd.Flags().Changed("as-of") {
			return exitcode.With(exitcode.Usage, errors.New("--data and --as-of: want both --dir DIR and --data URL"))
		}
		if len(set) > 0 && (dir == "" || data != "") {
			return exitcode.With(exitcode.Usage, errors.New("--set changes how a program is loaded; expected --dir DIR, and no --data"))
		}
		url, err := run.findResult()
		if err != nil {
			return err
		}
		opener := run.opener
		load, written := opener.Stores.LoadResult, dir+": the model"
		if dir != "" {
			load = opener.Stores.LoadResultWithJob
		}
		c, err := load(cmd.Context(), url, cmd.ErrOrStderr())
		if err == nil && len(set) > 0 {
			err = setFromHere(&c.Job, set)
		}
		if err == nil && data != "" {
			err = recommend.ExportPinnerFormer(cmd.Context(), opener, c, data, asOf, dir, cmd.ErrOrStderr())
		} else if err == nil && dir != "" {
			err = runs.ExportDirectory(cmd.Context(), opener, c, dir)
		} else if err == nil {
			var n int
			n, err = runs.ExportStateDict(cmd.Context(), opener, c, out, cmd.ErrOrStderr())
			written = fmt.Sprintf("%s: %d tensors", out, n)
			if err == nil {
				noteSafetensors(out)
			}
		}
		if err == nil {
			err = cli.PrintValue(cmd.OutOrStdout(), asJSON, identifyCheckpoint(c), "%s of step %d, from %s\n", written, c.State.Step, c.URL)
		}
		return err
	})
	f := cmd.Flags()
	cli.AddWaiveFlag(cmd, &opener.Waivers, objection.PartialModel)
	f.StringVar(&out, "out", "", "FILE: new file to write")
	f.StringVar(&dir, "dir", "", "DIR: new directory for the program's function export, or for --data")
	f.StringVar(&data, "data", "", "URL: data set whose items and users are exported with a PinnerFormer")
	f.StringVar(&asOf, "as-of", "end", "TIME: export the actions of --data up to this time, as for embed")
	f.StringArrayVar(&set, "set", nil, "FIELD=VALUE: with --dir, change a field of the stored job, for example what.program.config.data=/new/place (repeatable)")
	cli.AddProgramsFlag(cmd, &opener)
	return cli.AddJSONSwitch(cmd, &asJSON)
}

func checkpointImport() *cobra.Command {
	var asJSON bool
	var jobFile, out string
	var set []string
	cmd := &cobra.Command{
		Use: "import FILE", Short: "Create a checkpoint from the parameters in a safetensors file",
		Long: `
FILE must contain all parameters of the job's model as float32. "ringleader job params"
lists them. It may also have the other tensors of a program's model. For a file from
torch.save, such as a .pt file, the command says how to convert it.

The checkpoint is at step 0. A job that resumes from it trains all of its steps.`,
		Example: "  ringleader checkpoint import model.safetensors --job job.yaml --out s3://bucket/start\n" +
			"  ringleader local job.yaml --dir run --resume s3://bucket/start",
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := refuseTorchFile(args[0]); err != nil {
				return err
			}
			spec, m, err := opener.LoadJob(cmd.Context(), jobFile, set)
			if err != nil {
				return err
			}
			checkpointURL, err := runs.ImportWeights(cmd.Context(), opener, args[0], spec, m, out, version)
			if err != nil {
				return err
			}
			result := cli.Fields{"checkpoint": checkpointURL, "parameters": m.Size(), "job_digest": spec.What.Digest().String()}
			return cli.PrintValue(cmd.OutOrStdout(), asJSON, result, "%s: %d parameters at step 0 of job %s\n",
				checkpointURL, m.Size(), spec.What.Digest())
		},
	}
	f := cmd.Flags()
	f.StringVar(&jobFile, "job", "", "FILE: job file (required)")
	f.StringVar(&out, "out", "", "URL: store to write to: a path, file:///PATH, s3://BUCKET/PREFIX (required)")
	addSetFlag(cmd, &set)
	return cli.AddJSONSwitch(cmd, &asJSON)
}
