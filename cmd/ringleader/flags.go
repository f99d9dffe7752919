package main

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/ringleader-dev/ringleader/app/recommend"
	"github.com/ringleader-dev/ringleader/worker/device/devices"
)

func addSetFlag(cmd *cobra.Command, set *[]string) {
	cmd.Flags().StringArrayVar(set, "set", nil, "FIELD=VALUE: change a field of the job, for example what.optimizer.lr=0.001 (repeatable)")
}

func addResumeFlags(cmd *cobra.Command, resume *string, fork, fromScratch *bool) {
	cmd.Flags().BoolVar(fromScratch, "from-scratch", false, "begin a new run even if the store has checkpoints of this job; it does so every time, so schedulers must not pass it")
	cmd.Flags().StringVar(resume, "resume", "", "RUN: continue from this run or checkpoint")
	cmd.Flags().BoolVar(fork, "fork", false, "allow --resume from a job with another \"what\"")
}

func addCheckpointFlags(cmd *cobra.Command, checkpoint, data *string) {
	cmd.Flags().StringVar(data, "data", "", "URL: data set (required)")
	addArgumentFlag(cmd, checkpoint, runValue, "checkpoint")
}

// addDeviceFlags adds the flags that select a device.
func addDeviceFlags(cmd *cobra.Command, o *devices.DeviceOptions) {
	f := cmd.Flags()
	f.StringVar(&o.Name, "device", "cpu", "DEVICE: "+devices.DeviceNames)
	f.StringVar(&o.ISA, "isa", "", "NAME: limit the instruction set, to get identical results on different CPUs: avx2, avx512, avx512_bf16, amx (default: the best that the CPU has)")
	f.BoolVar(&o.OwnProducts, "own-products", false, "multiply on a GPU without cuBLASLt, to get identical results on different GPUs")
}

// addProgramsFlag is for commands that compute with the network of a checkpoint.
func addProgramsFlag(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&opener.Programs, "allow-programs", false, "run the checkpoint's program, which is arbitrary code")
}

func addTowersFlag(cmd *cobra.Command, towersOnly *bool) {
	cmd.Flags().BoolVar(towersOnly, "towers-only", false, "score with the model's two towers alone, as in the paper: without the counts of repeats, related items and trends")
}

// noteUnused says of each given flag that it has no effect. A refusal would break scripts that
// have it.
func noteUnused(cmd *cobra.Command, when string, flags ...string) {
	for _, name := range flags {
		if cmd.Flags().Changed(name) {
			fmt.Fprintf(cmd.ErrOrStderr(), "ringleader: note: --%s has no effect %s\n", name, when)
		}
	}
}

func addScoreFlag(cmd *cobra.Command, score *recommend.Score) {
	cmd.Flags().StringVar((*string)(score), "score", "", "NAME: learned or terms (default: learned; terms if the run has stored terms, and for leave-one-out)")
}
