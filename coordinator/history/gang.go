package history

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// The scheduler makes the lines of this file when it forms or ends a gang. Those of the kind
// generation are causes: a generation has one or more.

func cause(cause, worker, format string, args ...any) Line {
	return Line{Detail{Kind: KindGeneration, Cause: cause, Worker: worker}, fmt.Sprintf(format, args...)}
}

// forEach returns the causes for several workers. The first one has the sentence for all.
func forEach(workers []string, first Line) (causes []Line) {
	for _, id := range workers {
		first.Worker = id
		causes, first.Text = append(causes, first), ""
	}
	return causes
}

// Reason returns the sentence of a generation with these causes.
func Reason(causes []Line) string {
	var texts []string
	for _, c := range causes {
		if c.Text != "" {
			texts = append(texts, c.Text)
		}
	}
	return strings.Join(texts, "; ")
}

// Start is where a generation begins.
type Start struct {
	Step       int64
	Checkpoint string // empty: members hold the state, or the job begins
	Held       bool   // members hold the state
	Members    []string
}

func (s Start) describe() string {
	return fmt.Sprintf("at step %d%s on %s", s.Step, prefixed(" from checkpoint ", s.Checkpoint), joinNames(s.Members))
}

// Started is the cause of the first gang of a job that was queued.
func Started(s Start) Line { return cause(CauseStarted, "", "started %s", s.describe()) }

// Regrouped is the last cause of a gang that follows another one.
func Regrouped(s Start) Line {
	if !s.Held {
		return cause(CauseRegrouped, "", "no worker holds the state; resumed %s", s.describe())
	}
	return cause(CauseRegrouped, "", "resumed %s", s.describe())
}

// Joined names the new members.
func Joined(workers []string) []Line {
	return forEach(workers, cause(CauseJoined, "", "joined: %s", joinNames(workers)))
}

// Lost says that a member is gone, or did not report.
func Lost(worker, how string) Line {
	return cause(CauseLost, worker, "worker %s lost: %s", worker, how)
}

// NotReady says that a member still opens the data.
func NotReady(worker, how string) Line {
	return cause(CauseNotReady, worker, "worker %s is not ready: %s", worker, how)
}

// Drained says that a member was told to leave.
func Drained(worker string) Line { return cause(CauseDrained, worker, "worker %s drained", worker) }

// LacksLabels says that a member does not match how.where any more.
func LacksLabels(worker string) Line {
	return cause(CauseLabels, worker, "worker %s lacks the labels of how.where", worker)
}

// Unable says that a member cannot train the job.
func Unable(worker, why string) Line {
	return cause(CauseUnable, worker, "worker %s cannot train it: %s", worker, why)
}

// Excluded says that other members have blamed a member too often.
func Excluded(worker string) Line {
	return cause(CauseExcluded, worker, "worker %s stays out for a while after repeated faults", worker)
}

// Reported is a fault in a gang that has lost no member. It counts against the culprit, if that is
// not empty.
func Reported(worker, culprit, how string) Line {
	if culprit == "" || culprit == worker {
		return cause(CauseReported, culprit, "worker %s reports: %s", worker, how)
	}
	return cause(CauseReported, culprit, "worker %s reports worker %s: %s", worker, culprit, how)
}

// Doubted names the members whose state may be wrong.
func Doubted(workers []string) []Line {
	return forEach(workers, cause(CauseDoubted, "", "the state of %s is in doubt, and is given to no one", joinNames(workers)))
}

// MaxLowered names the members that leave because a person wants a smaller gang.
func MaxLowered(workers []string) []Line {
	return forEach(workers, cause(CauseMaxLowered, "", "how.workers.max was lowered; leaving: %s", joinNames(workers)))
}

// Preempted names the members that a gang of a queue gives up for a job of the same or another one.
func Preempted(workers []string, queue, taker, queueOfTaker string) []Line {
	verb, why := "go", "queue "+queueOfTaker
	if len(workers) == 1 {
		verb = "goes"
	}
	switch queueOfTaker {
	case queue:
		why = "higher priority"
	case "":
		why = "the default queue"
	}
	first := cause(CausePreempted, "", "%s %s to job %s of %s", joinNames(workers), verb, taker, why)
	first.Job = taker
	return forEach(workers, first)
}

// StoringForTaker is the cause of a gang that only stores its state, because another job gets its
// workers. stalled says that the gang had too few members to train.
func StoringForTaker(taker string, workers []string, stalled bool) Line {
	return yielding(KindGeneration, "storing the state", taker, workers, stalled)
}

// QueuedForTaker is StoringForTaker for a gang that has nothing to store.
func QueuedForTaker(taker string, workers []string, stalled bool) Line {
	return yielding(KindQueued, "queued again", taker, workers, stalled)
}

func yielding(kind, what, taker string, workers []string, stalled bool) Line {
	d, why := Detail{Kind: kind, Cause: CausePreempted, Job: taker}, "preempted"
	if stalled {
		d.Cause, why = CauseTooFewWorkers, "too few workers"
	}
	return Line{d, fmt.Sprintf("%s; %s, so that job %s can use %s", why, what, taker, joinNames(workers))}
}

// StoringOnLeavers is the cause of a gang that only stores its state, because all workers with the
// state drain, or else lack the labels of how.where.
func StoringOnLeavers(step int64, workers []string, drain bool) Line {
	kind, why := CauseDrained, "drain"
	if !drain {
		kind, why = CauseLabels, "lack the labels of how.where"
	}
	return cause(kind, "", "all workers with the state at step %d %s; storing it on %s", step, why, joinNames(workers))
}

// StoringForPause is the cause of a gang that only stores its state, because the gang before it has
// ended without the checkpoint of a pause.
func StoringForPause(step int64, workers []string) Line {
	return cause(CausePausing, "", "the job pauses; storing the state at step %d on %s", step, joinNames(workers))
}

// StoringForCancel is StoringForPause for a job that is cancelled.
func StoringForCancel(step int64, workers []string) Line {
	return cause(CausePausing, "", "the job is cancelled; storing the state at step %d on %s", step, joinNames(workers))
}

// StoringOnKeeper is the cause of a gang of one that waits until a store takes its state.
func StoringOnKeeper(step int64, worker string) Line {
	return cause(CauseUnstored, "", "the state at step %d cannot be stored; worker %s waits with it, and the others are free", step, worker)
}

// Warnings that end the reason of a generation.
const (
	MixedClasses = "; numerics classes are mixed: the result depends on who computes which shard"
	ClearRing    = "; gradients between machines are not encrypted (--ring-encryption off)"
	GRPCRing     = "; gradients travel in gRPC streams (--ring-transport grpc)"
)

// Loopback is a warning about a member with a loopback address in a gang with other addresses.
func Loopback(worker, address string) string {
	return fmt.Sprintf("workers of other machines cannot reach worker %s at its loopback address %s: start it with --advertise",
		worker, address)
}

// How the leader has noticed that a member is lost.
const (
	HowRestarted  = "its process was restarted"
	HowNotBack    = "it did not come back to the new leader"
	HowDrained    = "drained"
	HowDetached   = "its connection to the leader ended"
	HowLeftPrefix = "it has left: "
)

// HowSilent says that a member's lease has ended.
func HowSilent(lease time.Duration) string { return fmt.Sprintf("not heard for %v", lease) }

// HowNoReport says that a member has not said how its generation ended.
func HowNoReport(wait time.Duration) string { return fmt.Sprintf("no report within %v", wait) }

// Cancelled says that a gang has ended because a person wanted that.
func Cancelled(kept int64) Line {
	if kept == 0 {
		return Line{Detail{Kind: KindCancelled}, "cancelled; no step is kept"}
	}
	return Line{Detail{Kind: KindCancelled, Step: kept}, fmt.Sprintf("cancelled; step %d is kept", kept)}
}

// TimeLimit is why a job pauses that no person has paused.
func TimeLimit(limit time.Duration) string {
	return fmt.Sprintf("it has had workers for how.time_limit, %v", limit)
}

// PausedUnstored says that a job pauses without a new checkpoint. step is that of its newest one,
// if it has one.
func PausedUnstored(step int64, stored bool, atLimit string) Line {
	rest := "there is no checkpoint, it will begin again"
	if stored {
		rest = fmt.Sprintf("the newest checkpoint is of step %d", step)
	}
	return Line{pausedAt(step, atLimit), "paused" + prefixed(": ", atLimit) + "; " + rest}
}

// Refusal is why a worker cannot train a job. The zero value is no refusal.
type Refusal struct{ Worker, Why string }

func (r Refusal) describe() string {
	if r.Worker == "" {
		return ""
	}
	return OfWorker(r.Worker, r.Why)
}

// FailedUnable says that no worker can train a new job.
func FailedUnable(r Refusal) Line {
	return Line{Detail{Kind: KindFailed, Cause: CauseUnable, Worker: r.Worker}, "no worker can train this job: " + r.describe()}
}

// QueuedUnable says that no worker can train a job that may work later.
func QueuedUnable(r Refusal) Line {
	return Line{
		Detail{Kind: KindQueued, Cause: CauseUnable, Worker: r.Worker},
		"no worker can train this job at present, so it is queued again: " + r.describe(),
	}
}

// QueuedStranded says that the workers that are left of a gang are of no use to its job.
func QueuedStranded(workers []string, r Refusal) Line {
	d := Detail{Kind: KindQueued, Cause: CauseTooFewWorkers, Worker: r.Worker}
	if r.Worker != "" {
		d.Cause = CauseUnable
	}
	return Line{d, "no member can go on with the job, so it is queued again, and other jobs can use " + joinNames(workers) +
		prefixed("; ", r.describe())}
}

// QueuedForOtherClass says that a job without a step lacks workers of its first gang's class.
func QueuedForOtherClass() Line {
	return Line{
		Detail{Kind: KindQueued, Cause: CauseTooFewWorkers},
		"too few workers are left before the first step, so the job is queued again for any numerics class",
	}
}

// FailedByRestarts says that too many gangs have failed. last is why the last one did.
func FailedByRestarts(gangs int32, killed []string, last Refusal) Line {
	text := fmt.Sprintf("%d gangs in a row have ended without a step", gangs)
	if killed = slices.Compact(slices.Sorted(slices.Values(killed))); len(killed) > 0 {
		text += fmt.Sprintf(" and killed %d workers: %s", len(killed), joinNames(killed))
	}
	return Line{Detail{Kind: KindFailed, Cause: CauseRestarts, Worker: last.Worker}, text + prefixed("; the last time, ", last.describe())}
}
