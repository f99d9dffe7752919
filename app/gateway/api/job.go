// Package api has the JSON documents that describe jobs, workers and coordinators. The command line
// prints them (--json), and the gateway serves them over HTTP. Fields are added, and never renamed
// or removed.
package api

import (
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/ringleader-dev/ringleader/coordinator/history"
	"github.com/ringleader-dev/ringleader/job/sweep"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// Job describes a job. In a list of jobs it has no events and no spec.
type Job struct {
	ID   string `json:"id"`
	Name string `json:"name"`
	// Key is the idempotency key of the submission, or a random text.
	Key string `json:"key"`
	// Owner is the person who submitted the job.
	Owner string `json:"owner"`
	// Queue is missing for the default queue.
	Queue string `json:"queue,omitempty"`
	// Sweep is the key of the sweep that the job's key belongs to.
	Sweep string `json:"sweep,omitempty"`
	// Run is the number of the job's run in its store. It is missing if it is not known.
	Run int `json:"run,omitempty"`
	// queued, running, paused, finishing, succeeded, failed, cancelled
	State  string `json:"state"`
	Reason string `json:"reason"`
	// ReasonDetail is missing if the reason has no fields.
	ReasonDetail Detail    `json:"reason_detail,omitzero"`
	JobDigest    string    `json:"job_digest"`
	Step         int64     `json:"step"`
	Steps        int64     `json:"steps"` // 0: not known yet, because the job counts epochs
	Submitted    time.Time `json:"submitted"`
	Ended        time.Time `json:"ended,omitzero"`
	Workers      int       `json:"workers"` // that the job has now
	// DeviceHours sums the time for which workers were in its gangs.
	DeviceHours float64 `json:"device_hours,omitempty"`
	// Progress is that of the newest generation. It is missing until the first step.
	Progress    *Progress       `json:"progress,omitempty"`
	Generations []Generation    `json:"generations"` // a list of jobs has only the newest
	Checkpoints []Checkpoint    `json:"checkpoints"` // a list of jobs has only the newest
	Events      []Event         `json:"events,omitempty"`
	Spec        json.RawMessage `json:"spec,omitempty"` // the job in canonical form
	// Metric says what the scores are. It is missing until the first one, and for earlier versions.
	Metric *Metric `json:"metric,omitempty"`
	// Pruned says that `checkpoint prune` has deleted the newest or the best checkpoint.
	Pruned bool `json:"pruned,omitempty"`
	// Warning is about a submission or a change, and only in the answer to it.
	Warning string `json:"warning,omitempty"`
	// Best is the checkpoint that keep_best keeps first. It is missing if none has a score.
	Best *Checkpoint `json:"best,omitempty"`
	// BestEvaluation is the best of all evaluations. It is missing for earlier versions.
	BestEvaluation *Evaluation `json:"best_evaluation,omitempty"`
	// Archived says that the job ended long ago. Its spec and history may be missing.
	Archived bool `json:"archived,omitempty"`
	Deleting bool `json:"deleting,omitempty"` // its files are being removed
	// Expires is when --keep-ended will delete the job. It is missing if that will not happen.
	Expires time.Time `json:"expires,omitzero"`
	Kept    bool      `json:"kept,omitempty"` // a person has exempted the job from that
	// StoredFiles counts the files in the copy that the submission has stored. It is missing for an
	// uploaded project.
	StoredFiles int    `json:"stored_files,omitempty"`
	GitCommit   string `json:"git_commit,omitempty"` // of the program's repository
	GitDirty    bool   `json:"git_dirty,omitempty"`  // its files differed from that commit
}

// Store returns the job's how.store, which is empty without a spec.
func (j Job) Store() string {
	var spec struct{ How struct{ Store string } }
	_ = json.Unmarshal(j.Spec, &spec) // the coordinators have checked the spec
	return spec.How.Store
}

// Gang returns the generation of a job that is running or finishing, and nil for other jobs.
func (j Job) Gang() *Generation {
	if n := len(j.Generations); n > 0 && (j.State == "running" || j.State == "finishing") {
		return &j.Generations[n-1]
	}
	return nil
}

// ShownState returns the state for people. A job that has lost workers and cannot train is waiting.
func (j Job) ShownState() string {
	if g := j.Gang(); g != nil && len(g.Absent) > 0 {
		return "waiting"
	}
	return j.State
}

// LacksBest reports whether the job's best evaluation has no checkpoint.
func (j Job) LacksBest() bool { return j.BestEvaluation != nil && !j.BestEvaluation.Stored }

// HasFailedEvaluation reports whether the job has ended with an evaluation that has failed.
func (j Job) HasFailedEvaluation() bool { return j.ReasonDetail.Cause == history.CauseEvaluation }

// Progress is the newest progress of a job.
type Progress struct {
	Generation uint64  `json:"generation"`
	Loss       float64 `json:"loss"`
	Users      uint64  `json:"users"` // trained by the job
	Tokens     uint64  `json:"tokens"`
	// Moving averages over steps. They are missing while the job does not train.
	UsersPerS    float64   `json:"users_per_s,omitempty"`
	TokensPerS   float64   `json:"tokens_per_s,omitempty"`
	StepSeconds  float64   `json:"step_s,omitempty"`
	ShardSeconds []float64 `json:"shard_s,omitempty"` // by rank
	// The share of a step, up to 1, in which the average member computes gradients.
	ComputeShare float64 `json:"compute_share,omitempty"`
}

// Generation is one membership of a job's gang.
type Generation struct {
	Number    uint64    `json:"number"`
	Members   []string  `json:"members"` // by rank
	FirstStep int64     `json:"first_step"`
	Reason    string    `json:"reason"`
	Created   time.Time `json:"created"`
	Causes    []Cause   `json:"causes,omitempty"` // what Reason says
	// RingTransport is auto or grpc. It is missing if the gang exchanges no gradients.
	RingTransport string `json:"ring_transport,omitempty"`
	// Ended is missing until the generation is replaced, or the job is left without one.
	Ended  time.Time `json:"ended,omitzero"`
	Absent []Absence `json:"absent,omitempty"`
}

// Absence says that a member was gone before its generation ended.
type Absence struct {
	Worker  string    `json:"worker"`
	Since   time.Time `json:"since"`
	Drained bool      `json:"drained"` // it was told to leave; otherwise it is lost
}

// FindAbsence returns the absence of a member, if it has one.
func (g Generation) FindAbsence(worker string) (_ Absence, isAbsent bool) {
	if i := slices.IndexFunc(g.Absent, func(a Absence) bool { return a.Worker == worker }); i >= 0 {
		return g.Absent[i], true
	}
	return Absence{}, false
}

func describeGeneration(g *rpcpb.GenerationInfo) Generation {
	o := Generation{
		Number: g.Number, Members: g.Members, FirstStep: g.FirstStep, Reason: g.Reason,
		Created: timeOfMillis(g.CreatedMs), Causes: describeCauses(g), RingTransport: g.RingTransport,
	}
	if g.EndedMs != 0 {
		o.Ended = timeOfMillis(g.EndedMs)
	}
	for _, a := range g.Absent {
		o.Absent = append(o.Absent, Absence{a.Worker, timeOfMillis(a.SinceMs), a.Drained})
	}
	return o
}

// Checkpoint is a stored state of a job.
type Checkpoint struct {
	Step        int64    `json:"step"`
	StateDigest string   `json:"state_digest"`
	Directory   string   `json:"directory"` // in how.store
	Generation  uint64   `json:"generation"`
	Final       bool     `json:"final"`
	Score       *float64 `json:"score,omitempty"` // of its evaluation; higher is better
	Value       *float64 `json:"value,omitempty"` // of the job's metric
}

// Evaluation is the result of evaluating a step.
type Evaluation struct {
	Step   int64    `json:"step"`
	Score  float64  `json:"score"`           // higher is better
	Value  *float64 `json:"value,omitempty"` // of the job's metric
	Stored bool     `json:"stored"`          // the job has the checkpoint of this step
}

// Metric is the number of a job's evaluations that decides which checkpoint is best.
type Metric struct {
	Name   string `json:"name"`
	Lowest bool   `json:"lowest"` // the lowest value is best, and a score is the negated value
}

// Value returns the value of the metric that a score stands for.
func (m Metric) Value(score float64) float64 {
	if m.Lowest {
		return 0 - score // -score would turn 0 into -0
	}
	return score
}

func describeCheckpoint(c *rpcpb.CheckpointInfo, m *Metric) Checkpoint {
	o := Checkpoint{
		Step: c.Step, StateDigest: c.StateDigest, Directory: c.Directory, Generation: c.Generation,
		Final: c.Final, Score: c.Score,
	}
	if c.Score != nil && m != nil {
		o.Value = new(m.Value(*c.Score))
	}
	return o
}

// Event is a line of a job's history.
type Event struct {
	Time   time.Time `json:"time"`
	Text   string    `json:"text"`
	Number uint64    `json:"number"` // counts the events of the job from 1
	Detail
}

// DescribeJob converts the description that coordinators send.
func DescribeJob(j *rpcpb.JobInfo) Job {
	o := Job{
		ID: j.Id, Name: j.Name, Key: j.Key, Owner: j.Owner, State: StateName(j.State), Reason: j.Reason,
		JobDigest: j.JobDigest, Step: CurrentStep(j), Steps: j.Steps, Pruned: j.Pruned, Warning: j.Warning,
		Submitted: timeOfMillis(j.SubmittedMs), Generations: []Generation{}, Checkpoints: []Checkpoint{}, Spec: j.Spec,
	}
	o.Run, o.DeviceHours = int(j.Run), float64(j.DeviceMs)/float64(time.Hour.Milliseconds())
	o.Queue, o.Sweep = j.Queue, sweep.Of(j.Key)
	o.ReasonDetail = describeDetail(history.Read(j.ReasonDetail))
	if j.EndedMs != 0 {
		o.Ended = timeOfMillis(j.EndedMs)
	}
	if p := j.Progress; p != nil {
		o.Progress = &Progress{
			Generation: p.Generation, Loss: p.Loss, Users: p.Users, Tokens: p.Tokens, UsersPerS: p.UsersPerS,
			TokensPerS:  p.TokensPerS,
			StepSeconds: p.StepSeconds, ShardSeconds: p.ShardSeconds,
		}
		if p.ComputeShare > 0 { // JSON has no NaN
			o.Progress.ComputeShare = min(p.ComputeShare, 1)
		}
	}
	for _, g := range j.Generations {
		o.Generations = append(o.Generations, describeGeneration(g))
	}
	if g := o.Gang(); g != nil {
		o.Workers = len(g.Members) - len(g.Absent)
	}
	o.Archived, o.Deleting, o.Kept = j.Archived, j.Deleting, j.Kept
	o.StoredFiles = int(j.StoredFiles.GetCount())
	o.GitCommit, o.GitDirty = j.StoredFiles.GetCommit(), j.StoredFiles.GetDirty()
	if j.ExpiresMs != 0 {
		o.Expires = timeOfMillis(j.ExpiresMs)
	}
	if m := j.Metric; m != nil {
		o.Metric = &Metric{m.Name, m.Lowest}
	}
	if j.Best != nil {
		o.Best = new(describeCheckpoint(j.Best, o.Metric))
	}
	if e := j.BestEvaluation; e != nil {
		o.BestEvaluation = &Evaluation{Step: e.Step, Score: e.Score, Stored: j.Best != nil && j.Best.Step == e.Step}
		if o.Metric != nil {
			o.BestEvaluation.Value = new(o.Metric.Value(e.Score))
		}
	}
	for _, c := range j.Checkpoints {
		o.Checkpoints = append(o.Checkpoints, describeCheckpoint(c, o.Metric))
	}
	for _, e := range j.Events {
		o.Events = append(o.Events, Event{timeOfMillis(e.TimeMs), e.Text, e.Number, describeDetail(history.OfEvent(e.Detail, e.Text))})
	}
	return o
}

// DescribeJobs converts a list. The result is not nil.
func DescribeJobs(jobs []*rpcpb.JobInfo) []Job {
	list := make([]Job, 0, len(jobs))
	for _, j := range jobs {
		list = append(list, DescribeJob(j))
	}
	return list
}

func timeOfMillis(ms int64) time.Time { return time.UnixMilli(ms).UTC() }

// CurrentStep returns the highest step that the coordinators know. A new leader has no progress
// report until the gang completes its next step.
func CurrentStep(j *rpcpb.JobInfo) int64 {
	step := j.GetProgress().GetStep()
	if n := len(j.Checkpoints); n > 0 {
		step = max(step, j.Checkpoints[n-1].Step)
	}
	if n := len(j.Generations); n > 0 {
		step = max(step, j.Generations[n-1].FirstStep)
	}
	return step
}

// stateNames are the names that users see, by rpcpb.JobState.
var stateNames = [...]string{"unknown", "queued", "running", "paused", "finishing", "succeeded", "failed", "cancelled"}

// StateNames returns the names of a job's states.
func StateNames() []string { return stateNames[1:] }

// StateName returns the name that users see for a state.
func StateName(s rpcpb.JobState) string {
	if s < 0 || int(s) >= len(stateNames) {
		return stateNames[0]
	}
	return stateNames[s]
}

// HasEnded reports whether a job in this state has ended.
func HasEnded(state string) bool {
	return state == "succeeded" || state == "failed" || state == "cancelled"
}

// FormatBest names the job's best step and its score for people, or returns an empty text.
func (j Job) FormatBest() string {
	if j.Metric == nil || j.Best == nil && !j.LacksBest() {
		return ""
	}
	direction := "highest"
	if j.Metric.Lowest {
		direction = "lowest"
	}
	if !j.LacksBest() {
		return fmt.Sprintf("%s %s %.4g at step %d", direction, j.Metric.Name, *j.Best.Value, j.Best.Step)
	}
	e := j.BestEvaluation
	text := fmt.Sprintf("%s %s %.4g at step %d, which has no checkpoint", direction, j.Metric.Name, *e.Value, e.Step)
	if j.Best != nil {
		text += fmt.Sprintf("; the best checkpoint has %.4g at step %d", *j.Best.Value, j.Best.Step)
	}
	return text
}
