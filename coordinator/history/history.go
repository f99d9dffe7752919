// Package history has what the coordinators tell about a job: its events, the reasons for its
// generations, and why it waits. Each is a Line: fields for programs, and a sentence for people.
// Only this package writes the sentences, and only Parse and ParseCauses read them.
package history

import (
	"cmp"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/proto/logpb"
)

// Kinds of lines. app/gateway/openapi.json describes them.
const (
	KindSubmitted         = "submitted"
	KindDataRead          = "data_read"
	KindChanged           = "changed"
	KindGeneration        = "generation"
	KindCheckpoint        = "checkpoint"
	KindCheckpointFailed  = "checkpoint_failed"
	KindCheckpointRefused = "checkpoint_refused"
	KindEvaluation        = "evaluation"
	KindWorkerSlow        = "worker_slow"
	KindWorkerFast        = "worker_fast"
	KindWorkerGone        = "worker_gone"
	KindWorkerBack        = "worker_back"
	KindWorkerUnable      = "worker_unable"
	KindPathBroken        = "path_broken"
	KindPathMended        = "path_mended"
	KindCompared          = "compared"
	KindDispute           = "dispute"
	KindPauseRequested    = "pause_requested"
	KindPauseWithdrawn    = "pause_withdrawn"
	KindCancelRequested   = "cancel_requested"
	KindCancelWithdrawn   = "cancel_withdrawn"
	KindMoveAllowed       = "move_allowed"
	KindMoved             = "moved"
	KindQueued            = "queued"
	KindPaused            = "paused"
	KindFinishing         = "finishing"
	KindSucceeded         = "succeeded"
	KindFailed            = "failed"
	KindCancelled         = "cancelled"
	KindWaiting           = "waiting" // only a reason, never an event
	KindNote              = "note"    // of a worker; or of an earlier version, and of no other kind
)

// Causes of generations, of changes of state, and of waits. app/gateway/openapi.json describes
// them.
const (
	CauseStarted       = "started"
	CauseJoined        = "joined"
	CauseRegrouped     = "regrouped"
	CauseDrained       = "drained"
	CauseLabels        = "labels"
	CauseMaxLowered    = "max_lowered"
	CausePreempted     = "preempted"
	CauseLost          = "lost"
	CauseNotReady      = "not_ready"
	CauseUnable        = "unable"
	CauseExcluded      = "excluded"
	CauseCutOff        = "cut_off"
	CausePaths         = "paths"
	CauseLink          = "link"
	CauseReported      = "reported"
	CauseDoubted       = "doubted"
	CauseUnstored      = "unstored"
	CauseTooFewWorkers = "too_few_workers"
	CauseStored        = "stored"
	CauseResumed       = "resumed"
	CauseRetried       = "retried"
	CauseTimeLimit     = "time_limit"
	CauseRestarts      = "restarts"
	CauseDispute       = "dispute"
	CauseBrokenRecord  = "broken_record"
	CauseFinal         = "final"
	CauseInLine        = "in_line"
	CauseQueueLimit    = "queue_limit"
	CausePreempting    = "preempting"
	CauseReports       = "reports"
	CauseHolders       = "holders"
	CauseBackoff       = "backoff"
	CauseNewLeader     = "new_leader"
	CauseBuilds        = "builds"
	CauseVersions      = "versions"
	CauseData          = "data"
	CauseEvaluation    = "evaluation"
	CauseStopped       = "stopped"
	CausePausing       = "pausing"
	CauseLoading       = "loading"
	CauseValidation    = "validation"
	CauseCheckpoint    = "checkpoint"
	CauseFiles         = "files"
	CauseBacklog       = "backlog"
)

// Detail has the fields of a Line, as logpb.Detail describes them.
type Detail struct {
	Kind, Cause string
	Worker, Job string
	Step        int64
	Generation  uint64
	Result      string
	Objections  string // see objection.Encode
}

// Line is an event, a reason, or one of the causes of a generation.
type Line struct {
	Detail
	Text string
}

// Message is the Detail of the log or of the service.
type Message interface {
	GetKind() string
	GetCause() string
	GetWorker() string
	GetJob() string
	GetStep() int64
	GetGeneration() uint64
	GetResult() string
	GetObjections() string
}

// Read returns the fields of a message, which may be nil.
func Read(m Message) Detail {
	return Detail{m.GetKind(), m.GetCause(), m.GetWorker(), m.GetJob(), m.GetStep(), m.GetGeneration(), m.GetResult(), m.GetObjections()}
}

// ToLog returns the fields as the log has them, or nil for a line without a kind.
func (d Detail) ToLog() *logpb.Detail {
	if d.Kind == "" {
		return nil
	}
	return &logpb.Detail{
		Kind: d.Kind, Cause: d.Cause, Worker: d.Worker, Job: d.Job, Step: d.Step, Generation: d.Generation, Result: d.Result,
		Objections: d.Objections,
	}
}

// OfEvent returns the fields of an event. Only the text of an event without fields is read.
func OfEvent(m Message, text string) Detail {
	if m.GetKind() == "" {
		return Parse(text)
	}
	return Read(m)
}

// CausesOf returns the causes of a generation. Only the reason of one without causes is read.
func CausesOf[M Message](causes []M, reason string) (list []Detail) {
	if len(causes) == 0 {
		return ParseCauses(reason)
	}
	for _, m := range causes {
		list = append(list, Read(m))
	}
	return list
}

// OfGeneration returns the fields of the event that begins a generation. They name the first cause
// that is a fault, or else the first cause.
func OfGeneration(number uint64, step int64, causes []Detail) (d Detail) {
	if len(causes) > 0 {
		d = causes[max(0, slices.IndexFunc(causes, Detail.IsFault))]
	}
	d.Kind, d.Generation, d.Step = KindGeneration, number, step
	return d
}

// OfReason returns the fields of a job's reason: those of the event that last changed its state.
func OfReason(j *logpb.Job) Detail {
	if n := len(j.Generations); n > 0 && j.State == logpb.JobState_JOB_STATE_RUNNING {
		g := j.Generations[n-1]
		return OfGeneration(g.Number, g.ResumeStep, CausesOf(g.Causes, g.Reason))
	}
	kind := strings.ToLower(strings.TrimPrefix(j.State.String(), "JOB_STATE_"))
	for _, e := range slices.Backward(j.Events) {
		if d := OfEvent(e.Detail, e.Text); d.Kind == kind {
			return d
		}
	}
	return Detail{Kind: cmp.Or(kind, KindNote)} // the job is new, or its history is gone
}

// IsFault reports whether the line tells of something that went wrong.
func (d Detail) IsFault() bool {
	switch d.Kind {
	case KindFailed, KindCheckpointFailed, KindCheckpointRefused, KindWorkerUnable, KindPathBroken, KindDispute:
		return true
	}
	switch d.Cause {
	case CauseLost, CauseNotReady, CauseUnable, CauseExcluded, CauseCutOff, CauseReported, CauseDoubted, CauseUnstored:
		return true
	}
	return false
}

func joinNames(ids []string) string { return strings.Join(ids, ", ") }

// prefixed returns the text after a prefix, or nothing for an empty text.
func prefixed(prefix, text string) string {
	if text == "" {
		return ""
	}
	return prefix + text
}
