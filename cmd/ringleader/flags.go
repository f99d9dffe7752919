package main

import (
	"github.com/spf13/cobra"
)

func addSetFlag(cmd *cobra.Command, set *[]string) {
	cmd.Flags().StringArrayVar(set, "set", nil, "FIELD=VALUE: change a field of the job, for example what.optimizer.lr=0.001 (repeatable)")
}

func addResumeFlags(cmd *cobra.Command, resume *string, fork, fromScratch *bool) {
	cmd.Flags().BoolVar(fromScratch, "from-scratch", false, "begin a new run even if the store has checkpoints of this job; it does so every time, so schedulers must not pass it")
	cmd.Flags().StringVar(resume, "resume", "", "RUN: continue from this run or checkpoint")
	cmd.Flags().BoolVar(fork, "fork", false, "allow --resume from a job with another \"what\"")
}
