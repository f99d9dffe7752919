package main

import (
	_ "embed"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ringleader-dev/ringleader/app/cli"
	"github.com/ringleader-dev/ringleader/app/recommend/jobinit"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/job/recspec"
)

func jobInit() *cobra.Command {
	var project, device, data, task string
	var workers int
	var fromTrainer, full bool
	var derived derivation
	cmd := &cobra.Command{
		Use: "init [PROGRAM] [ARGUMENT...]", Short: "Print a job file for a program, a project or the recommender",
		Long: `
PROGRAM is a Python file with a data set, a model and a loss. The command reads
it, and does not run it. Without PROGRAM, the job trains the recommender: a small
one for CPUs, or with --device cuda the published PinnerFormer in bfloat16.
With --data, it has enough steps for at least one epoch over that data set, and
hardly any comments; --full keeps them.

With --task rank and --data, the job trains a ranker on the data set's impressions,
for two epochs. If "data add-vectors" has added a trained model's user vectors, the
ranker reads them, and has a transformer over the user's last actions. A step has
about 150 impressions, and more only if an epoch still has 1,000 steps.

--from-trainer runs PROGRAM until it has built its Lightning or Hugging Face trainer,
and copies the settings for batches, length, validation, early stopping and the best
model. PROGRAM either defines a function named trainer, or is a script whose ARGUMENTs
come after "--". --nproc and --set need --from-trainer.

With --project, the folder's Python files are uploaded with the job. Workers install the
packages of the first of these that exists: uv.lock, PROGRAM.lock, pyproject.toml,
requirements.txt, the program's inline metadata.

A program's step has about 64 examples. Few large shards are faster than many small
ones, and a job uses at most one worker for each shard. Set --workers to the largest
number of workers that you will use.

The paths in the job file are relative to the working directory, so save it there.`,
		Example: "  ringleader job init train.py > job.yaml\n  ringleader job init train.py --workers 2 --project . > job.yaml\n" +
			"  ringleader job init --from-trainer train.py --nproc 4 > job.yaml\n" +
			"  ringleader job init --data shop > job.yaml\n  ringleader job init --device cuda > job.yaml\n" +
			"  ringleader job init --data shop --task rank > ranker.yaml",
		Args: func(cmd *cobra.Command, args []string) error {
			if fromTrainer {
				return cobra.MinimumNArgs(1)(cmd, args)
			}
			return cobra.MaximumNArgs(1)(cmd, args)
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if f := cmd.Flags(); !fromTrainer && (f.Changed("nproc") || f.Changed("set")) {
				return exitcode.With(exitcode.Usage, errors.New("--nproc and --set: want --from-trainer too"))
			} else if fromTrainer && f.Changed("workers") {
				return exitcode.With(exitcode.Usage, errors.New("--workers: the trainer decides the shards; want --nproc, which multiplies its batch"))
			}
			if workers < 1 || workers > maxWorkersOfInit {
				return exitcode.With(exitcode.Usage, fmt.Errorf("--workers %d: want 1 to %d", workers, maxWorkersOfInit))
			}
			text, ok := jobinit.Template(device)
			if !ok {
				return exitcode.With(exitcode.Usage, fmt.Errorf("--device %q: allowed: cpu, cuda", device))
			}
			if data != "" && len(args) > 0 {
				return exitcode.With(exitcode.Usage, fmt.Errorf("--data %s: want no PROGRAM; a program reads its own data", data))
			}
			if task != "" && task != recspec.TaskRank {
				return exitcode.With(exitcode.Usage, fmt.Errorf("--task %q: allowed: rank, or nothing for embeddings", task))
			}
			if task != "" && data == "" {
				return exitcode.With(exitcode.Usage, errors.New("--task rank: want --data too, since the job's sizes depend on the data set"))
			}
			if fromTrainer {
				if cmd.Flags().Changed("device") {
					derived.set = append(derived.set, "how.device="+device)
				}
				if device == "cuda" { // first, so that the user's --set replaces it
					derived.set = slices.Insert(derived.set, 0, "what.program.host="+job.HostPortable)
				}
				p, err := inspectProgram(args[0], project)
				if err != nil {
					return exitcode.With(exitcode.Input, err)
				}
				if text, err = derived.deriveJob(cmd.Context(), p, args[1:]); err != nil {
					return err
				}
			} else if len(args) > 0 {
				p, err := inspectProgram(args[0], project)
				if err == nil {
					p.Device = device
					p.divideBatch(workers)
					text, err = p.formatJob()
				}
				if err != nil {
					return exitcode.With(exitcode.Input, err)
				}
				printNotes(cmd.ErrOrStderr(), p.listNotes())
			} else if project != "" {
				return exitcode.With(exitcode.Usage, errors.New("--project: want the PROGRAM too, as in: ringleader job init --project . train.py"))
			} else if cmd.Flags().Changed("workers") {
				return exitcode.With(exitcode.Usage, errors.New("--workers: want a PROGRAM; the recommender's shards also decide its negatives, so set what.shards in its file"))
			} else if info, err := os.Stat(data); err == nil && info.Mode().IsRegular() {
				return exitcode.With(exitcode.Input, fmt.Errorf("--data %s: is a file; want the folder that `ringleader data import` writes from it", data))
			} else if data != "" {
				meta, err := opener.ReadDataMeta(cmd.Context(), data)
				if err != nil {
					return err
				}
				o := jobinit.Options{Data: data, Task: task, Device: device, Full: full}
				if text, err = jobinit.ForData(o, meta); err != nil {
					return err
				}
			}
			_, err := cmd.OutOrStdout().Write(text)
			return err
		},
	}
	cmd.Flags().StringVar(&project, "project", "", "DIR: folder that contains PROGRAM, its modules and its list of packages")
	cmd.Flags().StringVar(&data, "data", "", "URL: data set that the recommender will train on")
	cmd.Flags().StringVar(&task, "task", "", "TASK: rank, to train a ranker on the impressions of --data")
	cmd.Flags().IntVar(&workers, "workers", 8, "N: the most workers that will train PROGRAM; the job gets as many shards")
	cmd.Flags().StringVar(&device, "device", "cpu", "DEVICE: kind of the workers that will train the job: cpu or cuda")
	cmd.Flags().BoolVar(&fromTrainer, "from-trainer", false, "run PROGRAM, and take the job's fields from its trainer")
	cmd.Flags().BoolVar(&full, "full", false, "with --data: explain the fields in comments, and show further ones")
	derived.registerFlags(cmd)
	return cmd
}

// programOutline is what the text and the folder of a program say about its job.
type programOutline struct {
	Name, File           string
	Project, Environment string          // may be empty
	Functions            map[string]bool // at the top level of the file
	ConfigKeys           []string        // read without a default

	Shards, ExamplesPerShard int
	Device                   string
}

const (
	batchOfInit      = 64 // examples of a step
	maxWorkersOfInit = 1024
)

// divideBatch gives the job a shard for each worker, and a batch near batchOfInit.
func (p *programOutline) divideBatch(workers int) {
	p.Shards, p.ExamplesPerShard = workers, max(1, (batchOfInit+workers/2)/workers)
}

// MayHaveTables tells whether the program can have sparse gradients: it uses PyTorch, and has its
// own optimizer.
func (p *programOutline) MayHaveTables() bool {
	return p.Functions["optimizer"] && p.Functions["model"] && !p.Functions["init"]
}

var (
	topFunction    = regexp.MustCompile(`(?m)^def\s+(\w+)\s*\(`)
	configKey      = regexp.MustCompile(`\bconfig\[["'](\w+)["']\]`)
	inlineMetadata = regexp.MustCompile(`(?m)^\x{feff}?# /// script\r?$`)
)

// inspectProgram reads a program, and looks for its packages in the project, which may be empty.
func inspectProgram(file, project string) (*programOutline, error) {
	if filepath.Ext(file) != ".py" {
		return nil, fmt.Errorf("PROGRAM %q: want a Python file, as in train.py", file)
	}
	source, err := os.ReadFile(file)
	if err != nil {
		return nil, fmt.Errorf("read program: %w", err)
	}
	p := &programOutline{Name: strings.TrimSuffix(filepath.Base(file), ".py"), File: filepath.Clean(file), Functions: map[string]bool{}}
	for _, match := range topFunction.FindAllSubmatch(source, -1) {
		p.Functions[string(match[1])] = true
	}
	for _, match := range configKey.FindAllSubmatch(source, -1) {
		if key := string(match[1]); !slices.Contains(p.ConfigKeys, key) {
			p.ConfigKeys = append(p.ConfigKeys, key)
		}
	}
	if inlineMetadata.Match(source) {
		p.Environment = job.Inline
	}
	if project == "" {
		return p, nil
	}
	p.Project = filepath.Clean(project)
	name, err := nameInFolder(project, file)
	if err != nil {
		return nil, fmt.Errorf("--project %s: %w", project, err)
	}
	for _, list := range []string{"uv.lock", name + ".lock", "pyproject.toml", "requirements.txt"} {
		if _, err := os.Stat(filepath.Join(project, list)); err == nil {
			p.Environment = list
			break
		}
	}
	return p, nil
}

// nameInFolder returns the path of a file from a folder that contains it.
func nameInFolder(folder, file string) (string, error) {
	top, err := filepath.Abs(folder)
	if err != nil {
		return "", err
	}
	whole, err := filepath.Abs(file)
	if err != nil {
		return "", err
	}
	name, err := filepath.Rel(top, whole)
	if err != nil || !filepath.IsLocal(name) || name == "." {
		return "", fmt.Errorf("want a folder that contains %s", file)
	}
	return name, nil
}

// listNotes returns what the user has to do before the job can train.
func (p *programOutline) listNotes() (notes []string) {
	if len(p.ConfigKeys) > 0 {
		notes = append(notes, "give what.program.config the keys that the program reads: "+strings.Join(p.ConfigKeys, ", "))
	}
	if batch := p.Shards * p.ExamplesPerShard; batch != batchOfInit {
		notes = append(notes, fmt.Sprintf("a step has %d examples, since %d shards cannot share %d evenly", batch, p.Shards, batchOfInit))
	}
	if p.Project != "" && p.Environment == "" {
		notes = append(notes, "the project lists no packages, so the job uses those of each worker's python3")
	}
	return notes
}

//go:embed jobinit.yaml
var programJobText string

// formatJob returns the job file, which it has parsed.
func (p *programOutline) formatJob() ([]byte, error) {
	return cli.FillJobTemplate(programJobText, p, p.File)
}
