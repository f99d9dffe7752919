package history

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/ringleader-dev/ringleader/proto/logpb"
)

// Earlier versions stored and sent only sentences. This file reads them. It describes what these
// versions wrote, so it does not change when a sentence does.

// pattern gives the fields of the sentences that match. The groups worker, job, step and result
// fill in the other fields.
type pattern struct {
	kind, cause string
	compile     func() *regexp.Regexp // at the first use, so that commands start sooner
}

func newPattern(kind, cause, expression string) pattern {
	return pattern{kind, cause, sync.OnceValue(func() *regexp.Regexp {
		groups := strings.NewReplacer("WORKER", `(?P<worker>[^ ]+?)`, "JOB", `(?P<job>[^ ;,]+)`, "STEP", `(?P<step>\d+)`)
		return regexp.MustCompile("^" + groups.Replace(expression))
	})}
}

// The first pattern that matches counts.
var (
	eventPatterns = []pattern{
		newPattern(KindSubmitted, "", `submitted`),
		newPattern(KindChanged, "", `changed`),
		newPattern(KindCheckpoint, "", `checkpoint at step STEP committed`),
		newPattern(KindCheckpointFailed, "", `checkpoint at step STEP (skipped: worker WORKER: )?`),
		newPattern(KindCheckpointFailed, "", `the pause waits for a checkpoint; step STEP could not be stored: worker WORKER: `),
		newPattern(KindCheckpointFailed, CauseFinal, `final checkpoint at step STEP: worker WORKER `),
		newPattern(KindCheckpointRefused, "", `checkpoint (step-STEP)?`),
		newPattern(KindEvaluation, "", `evaluation at step STEP: (?P<result>.*)`),
		newPattern(KindDataRead, "", `worker WORKER has read the data`),
		newPattern(KindWorkerSlow, "", `worker WORKER on .* is slow at step STEP`),
		newPattern(KindWorkerFast, "", `worker WORKER is as fast as the others again at step STEP`),
		newPattern(KindWorkerUnable, "", `worker WORKER cannot get ready`),
		newPattern(KindDispute, "", `members disagree about the state at step STEP`),
		newPattern(KindPauseRequested, "", `pause requested`),
		newPattern(KindPauseWithdrawn, "", `pause withdrawn`),
		newPattern(KindCancelRequested, "", `cancel requested`),
		newPattern(KindCancelWithdrawn, "", `cancel withdrawn`),
		newPattern(KindPaused, CauseTimeLimit, `paused( at step STEP)?: it has had workers`),
		newPattern(KindPaused, "", `paused( at step STEP)?`),
		newPattern(KindQueued, CauseResumed, `resumed`),
		newPattern(KindQueued, CauseRetried, `retried`),
		newPattern(KindQueued, CauseStored, `stored at step STEP and queued again(; job JOB)?`),
		newPattern(KindQueued, CausePreempted, `preempted; queued again, so that job JOB`),
		newPattern(KindQueued, CauseTooFewWorkers, `too few workers; queued again, so that job JOB`),
		newPattern(KindQueued, CauseUnable, `no (worker can train|member can go on).*?[:;] worker WORKER: `),
		newPattern(KindQueued, CauseTooFewWorkers, `no member can go on`),
		newPattern(KindFinishing, "", `the last step is done`),
		newPattern(KindSucceeded, "", `finished at step STEP`),
		newPattern(KindCancelled, "", `cancelled; step STEP`),
		newPattern(KindCancelled, "", `cancelled`),
		newPattern(KindFailed, CauseBrokenRecord, `failed: `+BrokenRecord),
		newPattern(KindFailed, CauseUnable, `failed: no worker can train this job: worker WORKER: `),
		newPattern(KindFailed, CauseRestarts, `failed: \d+ gangs in a row(.*?; the last time, worker WORKER: )?`),
		newPattern(KindFailed, CauseDispute, `failed: members of numerics class .* at step STEP a second`),
		newPattern(KindFailed, CauseReported, `failed: worker WORKER(: | cannot load)`),
		newPattern(KindFailed, "", `failed: `),
	}
	causePatterns = []pattern{
		newPattern(KindGeneration, CauseStarted, `started at step STEP`),
		newPattern(KindGeneration, CauseRegrouped, `resumed at step STEP`),
		newPattern(KindGeneration, CauseJoined, `joined: (?P<worker>.+)`),
		newPattern(KindGeneration, CauseLost, `worker WORKER lost`),
		newPattern(KindGeneration, CauseNotReady, `worker WORKER is not ready`),
		newPattern(KindGeneration, CauseDrained, `worker WORKER drained`),
		newPattern(KindGeneration, CauseLabels, `worker WORKER lacks the labels`),
		newPattern(KindGeneration, CauseUnable, `worker WORKER cannot train`),
		newPattern(KindGeneration, CauseExcluded, `worker WORKER stays out`),
		newPattern(KindGeneration, CauseReported, `worker [^ ]+ reports( worker WORKER)?: `),
		newPattern(KindGeneration, CauseMaxLowered, `leaving: (?P<worker>.+)`),
		newPattern(KindGeneration, CausePreempted, `(?P<worker>.+?) go(es)? to job JOB`),
		newPattern(KindGeneration, CausePreempted, `preempted$`),
		newPattern(KindGeneration, CauseTooFewWorkers, `too few workers$`),
		newPattern(KindGeneration, CauseDrained, `all workers with the state at step STEP drain`),
		newPattern(KindGeneration, CauseLabels, `all workers with the state at step STEP lack`),
		newPattern(KindGeneration, CauseUnstored, `the state at step STEP cannot be stored`),
	}
	generationPattern = regexp.MustCompile(`^generation (\d+): (.*)`)
)

func matchFirst(patterns []pattern, text string) (d Detail, found bool) {
	for _, p := range patterns {
		match := p.compile().FindStringSubmatch(text)
		if match == nil {
			continue
		}
		group := func(name string) string {
			if i := p.compile().SubexpIndex(name); i >= 0 {
				return match[i]
			}
			return ""
		}
		step, _ := strconv.ParseInt(group("step"), 10, 64) // 0 without a step
		return Detail{Kind: p.kind, Cause: p.cause, Worker: group("worker"), Job: group("job"), Step: step, Result: group("result")}, true
	}
	return Detail{Kind: KindNote}, false
}

// Parse returns the fields that the sentence of an earlier version's event contains.
func Parse(text string) Detail {
	match := generationPattern.FindStringSubmatch(text)
	if match == nil {
		d, _ := matchFirst(eventPatterns, text)
		return d
	}
	number, _ := strconv.ParseUint(match[1], 10, 64) // 0 if it is out of range
	causes, step := parseCauses(match[2])
	return OfGeneration(number, step, causes)
}

// ParseCauses returns the causes in the reason of a generation of an earlier version.
func ParseCauses(reason string) []Detail {
	causes, _ := parseCauses(reason)
	return causes
}

func parseCauses(reason string) (causes []Detail, step int64) {
	for part := range strings.SplitSeq(reason, "; ") {
		d, found := matchFirst(causePatterns, part)
		if !found {
			continue
		}
		step, d.Step = max(step, d.Step), 0
		for worker := range strings.SplitSeq(d.Worker, ", ") {
			d.Worker = worker
			causes = append(causes, d)
		}
	}
	return causes, step
}

// WasPausedAt reports whether an earlier version has paused a job at this time limit. A person's
// name may stand in the middle of a reason.
func WasPausedAt(j *logpb.Job, limit time.Duration) bool {
	if n := len(j.Events); n > 0 && j.Events[n-1].Detail != nil {
		return false
	}
	why := fmt.Sprintf("it has had workers for how.time_limit, %v", limit)
	return strings.HasSuffix(j.Reason, why) || strings.HasPrefix(j.Reason, "paused: "+why)
}
