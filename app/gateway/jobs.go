package gateway

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"

	"github.com/ringleader-dev/ringleader/app/gateway/api"
	"github.com/ringleader-dev/ringleader/internal/place"
	"github.com/ringleader-dev/ringleader/internal/printable"
	"github.com/ringleader-dev/ringleader/internal/strictjson"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// describeJob returns the document of the job that a call has returned.
func describeJob(j *rpcpb.JobInfo, err error) (any, error) {
	if err != nil {
		return nil, err
	}
	return api.DescribeJob(j), nil
}

func getJob(r *http.Request, s *session) (any, error) {
	return describeJob(s.Get(r.Context(), r.PathValue("id")))
}

// submission is the body of POST /v1/jobs.
type submission struct {
	Job    json.RawMessage `json:"job"`    // as in a job file
	Resume string          `json:"resume"` // run, checkpoint or job to continue from
	Fork   bool            `json:"fork"`   // Resume may be of a job with another "what"
	// Begin a new run, even if the job's store has an earlier attempt.
	FromScratch bool `json:"from_scratch"`

	// The parts that only a form has.
	file    []byte // the job file, in the place of Job
	set     []string
	program []byte
	project []byte

	key     string          // Idempotency-Key
	sources []*rpcpb.Source // that findSource has chosen
	missing error           // names a source that this cluster does not know
	spec    job.Spec        // as in the job file, but with the key in how.store

	notes []string // about the job file, from makeRequest
}

// submitJob submits a job whose data the caller need not be able to read: the first worker reports
// the digest of the data.
func (g *Gateway) submitJob(w http.ResponseWriter, r *http.Request, s *session) error {
	var body submission
	if isUpload(r) {
		return g.receiveUpload(w, r, s, func() error {
			if err := body.readForm(r); err != nil {
				return err
			}
			return g.submit(w, r, s, &body)
		})
	}
	if err := readBody(r, &body, `{"job": {...}, "resume": ID or URL, "fork": true}`); err != nil {
		return err
	}
	return g.submit(w, r, s, &body)
}

func (g *Gateway) submit(w http.ResponseWriter, r *http.Request, s *session, b *submission) error {
	b.key = r.Header.Get("Idempotency-Key")
	req, err := b.makeRequest(r.Context(), s)
	if b.missing != nil && (err != nil || !g.mayContinue(r.Context(), s, b.spec, req)) {
		return b.missing
	}
	if err != nil {
		return err
	}
	for _, note := range b.notes[:min(len(b.notes), maxWarnings)] {
		w.Header().Add(warningHeader, printable.Escape(note))
	}
	done, err := s.SubmitOnce(r.Context(), req)
	if err != nil {
		return err
	}
	if done.Job.Warning != "" {
		w.Header().Add(warningHeader, printable.Escape(done.Job.Warning))
	}
	code := http.StatusCreated
	if done.Existed {
		code = http.StatusOK
	}
	w.Header().Set("Location", "/v1/jobs/"+url.PathEscape(done.Job.Id))
	writeJSON(w, code, api.DescribeJob(done.Job))
	return nil
}

func (b *submission) makeRequest(ctx context.Context, s *session) (_ *rpcpb.SubmitJobRequest, err error) {
	if b.file == nil {
		if b.file, err = writePlainJSON(b.Job); err != nil {
			return nil, err
		}
	}
	var spec job.Spec
	if spec, b.notes, err = job.ParseWithNotes(b.file, "", b.set...); err != nil {
		return nil, describeJobErrors(err)
	}
	b.spec = spec
	_ = b.spec.NameStore(b.key, job.StoreID) // the leader reports a store that lacks its key
	start := &rpcpb.StartRequest{ResumeName: b.Resume, StartName: spec.What.Start.From, FromScratch: b.FromScratch}
	resume, err := b.findResume(ctx, s)
	if err == nil {
		spec.What.Start.From, err = b.findSource(ctx, s, "what.start.from", spec.What.Start.From)
	}
	if err != nil {
		return nil, err
	}
	for field, named := range map[string]string{"how.store": spec.How.Store, "what.data": spec.What.Data} {
		// The coordinators may have a place for stores, and a program may have data of its own.
		if named == "" && (field != "what.data" || spec.What.HasProgram()) {
			continue
		}
		if !place.IsAbsolute(named) {
			return nil, refuseValue(field, named, sharedPlaces)
		}
	}
	if b.program != nil {
		if err := b.attachProgram(&spec.What.Program); err != nil {
			return nil, err
		}
	}
	if b.project != nil {
		if err := sendProject(ctx, s, b.project, &spec.What.Program); err != nil {
			return nil, err
		}
	}
	canonical, err := job.Canonical(spec)
	if err != nil {
		return nil, err
	}
	return &rpcpb.SubmitJobRequest{Key: b.key, Spec: canonical, Unpinned: true, ResumeUrl: resume, Fork: b.Fork, Sources: b.sources, Start: start}, nil
}

// writePlainJSON writes an object with as few escapes as possible. Job files are YAML, which has
// other escapes than JSON.
func writePlainJSON(doc json.RawMessage) ([]byte, error) {
	var fields map[string]any
	d := json.NewDecoder(bytes.NewReader(doc))
	d.UseNumber()
	if d.Decode(&fields) != nil || fields == nil {
		return nil, refuseValue("job", string(doc), "an object with the fields of a job file")
	}
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	err := e.Encode(fields)
	return notPlain.ReplaceAllFunc(b.Bytes(), func(char []byte) []byte {
		return fmt.Appendf(nil, `\u%04x`, bytes.Runes(char)[0])
	}), err
}

// notPlain matches the characters that JSON writes as they are, and that YAML refuses or takes for
// the end of a line. The text of a program may have them.
var notPlain = regexp.MustCompile(`[\x{7f}-\x{9f}\x{fffe}\x{ffff}]`)

// actions are the changes that a job's path may end in, besides retry.
var actions = map[string]rpcpb.JobAction{
	"pause":  rpcpb.JobAction_JOB_ACTION_PAUSE,
	"resume": rpcpb.JobAction_JOB_ACTION_RESUME,
	"cancel": rpcpb.JobAction_JOB_ACTION_CANCEL,
	"keep":   rpcpb.JobAction_JOB_ACTION_KEEP,
	"unkeep": rpcpb.JobAction_JOB_ACTION_UNKEEP,
}

func controlJob(r *http.Request, s *session) (any, error) { return describeJob(changeJob(r, s)) }

// changeJob does what the path of a request ends in.
func changeJob(r *http.Request, s *session) (*rpcpb.JobInfo, error) {
	id, name := r.PathValue("id"), r.PathValue("action")
	if name == "retry" {
		return s.Retry(r.Context(), id)
	}
	action, known := actions[name]
	if !known {
		return nil, &problem{
			Status: http.StatusNotFound,
			Detail: "action " + strconv.Quote(name) + ": want pause, resume, cancel, retry, keep or unkeep",
			Field:  "action", Value: name, Allowed: "pause, resume, cancel, retry, keep, unkeep",
		}
	}
	return s.Control(r.Context(), id, action)
}

// patchJob changes fields of how: {"how": {"priority": 5}}. The body is a JSON merge patch (RFC
// 7396).
func patchJob(r *http.Request, s *session) (any, error) {
	var patch json.RawMessage
	err := strictjson.Decode(r.Body, &patch)
	if errors.As(err, new(*http.MaxBytesError)) {
		return nil, err
	}
	if err != nil || len(patch) == 0 || patch[0] != '{' {
		return nil, refuse(http.StatusBadRequest, `want fields of a job, as in {"how": {"priority": 5}}`)
	}
	fields := map[string]string{}
	flattenJSON("", patch, fields)
	var assignments []string
	for field, value := range fields {
		assignments = append(assignments, field+"="+value)
	}
	slices.Sort(assignments)
	return describeJob(s.Change(r.Context(), r.PathValue("id"), assignments...))
}
