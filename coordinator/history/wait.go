package history

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// The leader makes the lines of this file for jobs that wait. They are reasons, and no events.

func waiting(cause, text string) Line { return Line{Detail{Kind: KindWaiting, Cause: cause}, text} }

// WaitsForData says that a worker completes the job.
func WaitsForData(worker string) Line {
	l := waiting(CauseData, "worker "+worker+" opens the job: it installs any packages, and reads the data")
	l.Worker = worker
	return l
}

// WaitsForNewLeader says that more workers may attach in a moment.
func WaitsForNewLeader() Line {
	return waiting(CauseNewLeader, "a new leader waits for its workers before it starts jobs")
}

// WaitsForVersions says that workers of another version prepare before the first gang.
func WaitsForVersions(workers []string) Line {
	return waiting(CauseVersions, "workers of another version check whether they can train it: "+joinNames(workers))
}

// WaitsForTrials says that workers prepare before a gang begins, because others have refused.
func WaitsForTrials(workers []string) Line {
	return waiting(CauseNotReady, "some workers cannot train it, so the next ones check first: "+joinNames(workers))
}

// WaitsForBuilds says that workers build the environment of a job before its gang begins.
func WaitsForBuilds(workers []string) Line {
	return waiting(CauseBuilds, "workers build its environment: "+joinNames(workers))
}

// WaitsForReports says that some members have left their generation, and others have not.
func WaitsForReports() Line {
	return waiting(CauseReports, "a new generation is due; waiting for the reports of all members")
}

// WaitsForHolders says that only workers which are away may hold the newest state.
func WaitsForHolders(timeout time.Duration, workers []string) Line {
	return waiting(CauseHolders, fmt.Sprintf("waiting up to %v for %s to come back with the state", timeout, joinNames(workers)))
}

// WaitsAfterFailures says that the next generation is delayed. warning may be empty.
func WaitsAfterFailures(pause time.Duration, warning string) Line {
	return waiting(CauseBackoff, fmt.Sprintf("generations fail without making a step; pausing for %v%s", pause, prefixed("; ", warning)))
}

// WaitsForStore says that the next attempt to store a state is delayed.
func WaitsForStore(pause time.Duration) Line {
	return waiting(CauseUnstored, fmt.Sprintf("the state could not be stored; pausing for %v", pause))
}

// GangWaits says why a gang makes no steps for now. began is the reason of its generation, which
// stays for a cause that only a later version knows.
func GangWaits(cause string, step int64, generation uint64, began Line) Line {
	text, known := map[string]string{
		CauseLoading:    "the workers load the job and its state; " + began.Text,
		CauseValidation: fmt.Sprintf("waiting for the validation of step %d", step),
		CauseEvaluation: fmt.Sprintf("step %d is the last one and is stored; waiting for its evaluation", step),
		CauseCheckpoint: fmt.Sprintf("waiting until the checkpoint of step %d is stored", step),
		CauseBacklog:    fmt.Sprintf("waiting at step %d for the evaluations of earlier steps; a larger how.evaluate.every avoids that", step),
	}[cause]
	if !known {
		return began
	}
	return Line{Detail{Kind: KindWaiting, Cause: cause, Step: step, Generation: generation}, text}
}

// Shortage has the facts about a job that lacks min workers. Empty fields say nothing.
type Shortage struct {
	Have, Min int
	Device    string
	Mixed     bool // any device will do
	Queue     string
	Place     int // among the queued jobs of the queue, from 1

	First       string // the job that keeps all workers that this one could use
	Used, Limit int    // of the queue, if it has no room for the job

	Labels               string // of how.where
	NoLabels             bool   // no worker has them
	Keeper, KeeperLabels string // a job that keeps some free workers, and its how.where
	Class                string // in which the job began
	NewClass             string // to which it could move
	HasMoved             bool   // to Class
	MayMove              bool   // a person has allowed that
	OtherClasses         []string
	OtherHost            string // the GOARCH of one of those classes, if the job began on another
	OtherIdle            int    // free workers of the other classes

	Split []ClassCount // workers that would suffice if they had one class

	Refusal Refusal
	Path    BrokenPath
	Sick    Refusal // a worker that gets no job

	Givers     []string // jobs that give up workers for this one
	Resting    string   // a job that may do so later
	RestsUntil time.Time
	Ending     string // the job after whose time limit there are enough workers
	EndsBy     time.Time
	Now        time.Time

	Late    []string // members that still open the data
	Members int
}

// WaitsForWorkers says why a job lacks workers, and when it may get them.
func WaitsForWorkers(s *Shortage) Line {
	var l Line
	switch {
	case s.First != "":
		l = waiting(CauseInLine, "waiting: job "+s.First+" is first in line for workers with "+s.Device)
		l.Job = s.First
	case s.Limit > 0:
		l = waiting(CauseQueueLimit, fmt.Sprintf("waiting: min %d workers with %s, and queue %s has %d of its limit of %d",
			s.Min, s.Device, s.Queue, s.Used, s.Limit))
	default:
		l = waiting(CauseTooFewWorkers, "waiting: "+s.describeWorkers())
		l.Worker, l.Job = s.Refusal.Worker, s.Keeper
	}
	slices.Sort(s.Givers)
	switch givers := slices.Compact(s.Givers); {
	case len(givers) > 0:
		l.Cause, l.Job = CausePreempting, givers[0]
		l.Text += "; workers come from job" + strings.Repeat("s", min(1, len(givers)-1)) + " " + joinNames(givers) + " after its present step"
	case s.Resting != "":
		l.Job = s.Resting
		l.Text += "; job " + s.Resting + " can give up workers again at " + s.RestsUntil.UTC().Format(time.TimeOnly) + " UTC"
	}
	if s.Place > 0 {
		l.Text = l.Text + "; " + ordinal(s.Place) + " in " + cmp.Or(prefixed("queue ", s.Queue), "the queue")
	}
	if s.Ending != "" {
		at, format := s.EndsBy.UTC().Add(time.Minute-1).Truncate(time.Minute), "15:04"
		if at.Sub(s.Now) >= 24*time.Hour {
			format = "2006-01-02 15:04"
		}
		l.Text += fmt.Sprintf("; job %s ends by %s UTC at the latest", s.Ending, at.Format(format))
	}
	if len(s.Late) > 0 {
		l.Text += fmt.Sprintf("; %d of %d workers still prepare: %s", len(s.Late), s.Members, joinNames(s.Late))
	}
	return l
}

func (s *Shortage) describeWorkers() string {
	device := s.Device
	if s.Mixed {
		device = "any device"
	}
	text := fmt.Sprintf("%d of min %d workers with %s%s", s.Have, s.Min, device, prefixed(" and ", s.Labels))
	if len(s.OtherClasses) > 0 {
		origin := "in which the job began"
		if s.HasMoved {
			origin = "to which the job has moved"
		}
		text += fmt.Sprintf(" of numerics class %s, %s; %d idle of %s",
			s.Class, origin, s.OtherIdle, joinNames(slices.Compact(s.OtherClasses)))
	}
	if s.NewClass != "" {
		moves := "ringleader job resume moves it"
		if s.MayMove {
			moves = "it moves"
		}
		text += "; if no worker of its class is left, " + moves + " for good to " + s.NewClass + ", which computes other last bits"
	} else if s.OtherHost != "" {
		text += "; a job cannot move to " + s.OtherHost + " machines: add workers of its class, or continue it there as a new job, with job submit --resume"
	} else if len(s.Split) > 0 {
		text += "; " + s.describeSplit()
	}
	if s.NoLabels && s.Labels != "" {
		text += "; no worker has the labels of how.where"
	}
	if s.Keeper != "" {
		text += "; job " + s.Keeper + " is first in line for " + cmp.Or(prefixed("those with ", s.KeeperLabels), "others")
	}
	if s.Refusal.Worker == "" && s.Sick.Worker != "" {
		text += fmt.Sprintf("; worker %s gets no job for a while: %s", s.Sick.Worker, s.Sick.Why)
	}
	return text + prefixed("; ", s.Refusal.describe()) + prefixed("; ", s.Path.describe())
}

// ordinal returns "1st", "2nd", "3rd", "4th".
func ordinal(n int) string {
	suffix := "th"
	if n/10%10 != 1 && n%10 >= 1 && n%10 <= 3 {
		suffix = []string{"st", "nd", "rd"}[n%10-1]
	}
	return strconv.Itoa(n) + suffix
}

// WaitsForStart says that a worker looks for an earlier attempt of the job.
func WaitsForStart(worker string) Line {
	l := waiting(CauseData, "worker "+worker+" looks for checkpoints in the job's store")
	l.Worker = worker
	return l
}
