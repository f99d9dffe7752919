package objection

import (
	"slices"
	"strings"
)

// Kind is a sort of objection, as the reference lists it. It is either the objection's name, such
// as "mean-loss", or a prefix and a placeholder for the subject, such as "file:NAME".
//
// Jobs also waive the hooks and arguments of a trainer, under their names in Python. Each Kind has
// a hyphen or a colon, so it is never one of those.
type Kind string

// Objections to a run.
const (
	// File: a file has other content than the one that the run was trained with.
	File Kind = "file:NAME"
	// Variable: the program reads another value in an environment variable than at its submission.
	Variable Kind = "variable:NAME"
	// Array: the data set holds other values in an array than it did.
	Array Kind = "array:NAME"
	// Disagreement: two workers compute different gradients for the same examples.
	Disagreement Kind = "worker-disagreement"
	// UnconfirmedSteps: a checkpoint has steps of workers that have then disagreed.
	UnconfirmedSteps Kind = "unconfirmed-steps"
	// ForkEpochs: a fork would miscount its epochs, or lose its place in ordered data.
	ForkEpochs Kind = "fork-epochs"
	// RepeatedRows: the fork of a stream would train rows that its ancestors have trained.
	RepeatedRows Kind = "repeated-rows"
	// OtherHost: a machine computes other results than the one that has trained the state.
	OtherHost Kind = "other-host"
	// OtherImport: a data set may number its items differently than the one that a program knows.
	OtherImport Kind = "other-import"
	// PartialModel: an exported file would lack entries of the model's state.
	PartialModel Kind = "partial-model"
	// ExposedBackup: workers could read a backup of the coordinators.
	ExposedBackup Kind = "exposed-backup"
)

// Objections to a program, which its opening raises.
const (
	MeanLoss          Kind = "mean-loss"
	UnusedOptimizer   Kind = "unused-optimizer"
	OutsideParameter  Kind = "parameter:NAME"
	SeparatedView     Kind = "view:NAME"
	RoundedGradient   Kind = "rounded-gradient"
	GatheredLoss      Kind = "gathered-loss"
	SplitBatch        Kind = "split-batch"
	GradientHook      Kind = "gradient-hook"
	SchedulerStep     Kind = "scheduler-step"
	CarriedValue      Kind = "carried:NAME"
	AccumulatedBuffer Kind = "buffer:NAME"
	LoaderSplit       Kind = "loader-split"
	LostCheckpoints   Kind = "checkpoints:NAME"
	OuterAutocast     Kind = "outer-autocast"
)

// Objections to a program that its training may be the first to show.
const (
	EarlyChange    Kind = "early-change"
	HookStructure  Kind = "hook-structure"
	HookCheckpoint Kind = "hook-checkpoint"
	SummedTotal    Kind = "summed-total"
	GatheredCopies Kind = "gathered-copies"
	OneProcess     Kind = "one-process:NAME"
	UnmergedMetric Kind = "metric:NAME"
	LostOutputs    Kind = "lost-outputs"
)

// Objections to data.
const (
	// LateImpressions: the log has the actions behind the labels before their impressions.
	LateImpressions Kind = "late-impressions"
	// VanishedLabel: a day has no impression with a label that was common before.
	VanishedLabel Kind = "vanished-label:NAME"
	// EarlyActions: the actions behind a label are dated before the served pages that caused them.
	EarlyActions Kind = "early-actions:NAME"
	// FewUsers: too few users have a label for a comparison of two rankers to show a fault.
	FewUsers Kind = "few-users:NAME"
	// SeenLabels: a model of user vectors has trained on the actions that a ranker is to predict.
	SeenLabels Kind = "seen-labels"
	// LeakingFeature: a feature of the impressions all but determines a label.
	LeakingFeature Kind = "leaking-feature:NAME"
	// TrainedDays: a model would be evaluated on days that it has trained on.
	TrainedDays Kind = "trained-days"
	// CorrectedLog: a daily log has lost or changed rows that the data set still has.
	CorrectedLog Kind = "corrected-log:NAME"
	// UnrecordedErasure: no ledger can be written, so an erased user would return after a rollback.
	UnrecordedErasure Kind = "unrecorded-erasure"
)

// Objections to the result of an experiment.
const (
	// UnequalShares: chance cannot explain how many users an arm has.
	UnequalShares Kind = "unequal-shares"
	// FailedRequests: the requests of one arm have failed more often than the control's.
	FailedRequests Kind = "failed-requests"
	// LostRows: the servers have dropped a part of their log.
	LostRows Kind = "lost-rows"
	// SplitUsers: users get pages under one id, and act under another.
	SplitUsers Kind = "split-users"
)

// kinds has every Kind, including those that only Python raises. Never remove one: a stored job
// that waives it would get another digest.
var kinds = []Kind{
	File, Variable, Array, Disagreement, UnconfirmedSteps, ForkEpochs, RepeatedRows, OtherHost, OtherImport, PartialModel, ExposedBackup,

	UnequalShares, FailedRequests, LostRows, SplitUsers,

	MeanLoss, UnusedOptimizer, OutsideParameter, SeparatedView, RoundedGradient, GatheredLoss, SplitBatch,
	GradientHook, SchedulerStep, CarriedValue, AccumulatedBuffer, LoaderSplit, LostCheckpoints, OuterAutocast,
	EarlyChange, HookStructure, HookCheckpoint, SummedTotal, GatheredCopies, OneProcess, UnmergedMetric, LostOutputs,

	LateImpressions, EarlyActions, FewUsers, VanishedLabel, SeenLabels, LeakingFeature, TrainedDays, CorrectedLog, UnrecordedErasure,
}

// Name returns the name of the objection to a subject. A Kind without a placeholder ignores it.
func (k Kind) Name(subject string) string {
	if prefix, _, hasSubject := strings.Cut(string(k), ":"); hasSubject {
		return prefix + ":" + subject
	}
	return string(k)
}

// Object returns the objection of a Kind without a placeholder.
func (k Kind) Object(reason, remedy string) Objection { return k.ObjectTo("", reason, remedy) }

// ObjectTo returns the objection to a subject, such as a file.
func (k Kind) ObjectTo(subject, reason, remedy string) Objection {
	return Objection{Name: k.Name(subject), Reason: reason, Remedy: remedy}
}

// Covers tells whether a name is that of an objection of this kind.
func (k Kind) Covers(name string) bool {
	_, subject, hasSubject := strings.Cut(name, ":")
	return name == k.Name(subject) && (subject != "" || !hasSubject)
}

// IsKnown tells whether a name is that of an objection of any Kind.
func IsKnown(name string) bool { return isCovered(name, kinds) }

func isCovered(name string, by []Kind) bool {
	return slices.ContainsFunc(by, func(k Kind) bool { return k.Covers(name) })
}
