package gateway

import (
	"context"
	"errors"
	"fmt"
	"math"
	"mime"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/ringleader-dev/ringleader/app/gateway/api"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/runlog"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore/outputs"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore/runname"
	"github.com/ringleader-dev/ringleader/coordinator/client"
	"github.com/ringleader-dev/ringleader/internal/objection"
	"github.com/ringleader-dev/ringleader/internal/printable"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// openStore opens the store of the job with an id, for a caller.
func (g *Gateway) openStore(ctx context.Context, s *session, id string) (checkpoints.Store, error) {
	open := g.OpenStore
	if open == nil {
		open = s.OpenStore
	}
	store, err := open(ctx, id)
	if status.Code(err) == codes.FailedPrecondition { // this server has no such files
		return nil, refuse(http.StatusNotFound, "%v", err)
	}
	return store, err
}

// getWeights answers with the result of a job, or with the model of another of its checkpoints, as
// one safetensors file.
func (g *Gateway) getWeights(w http.ResponseWriter, r *http.Request, s *session) error {
	ctx, q := r.Context(), r.URL.Query()
	if ignored := findIgnored(r.Pattern, r.URL.RawQuery); len(ignored) > 0 {
		return ignored[0] // who downloads a file sees no warning, and would get another step
	}
	wantsBest, wantsLast := q.Get("step") == "best", q.Get("step") == "last"
	step, err := readNumber(q, "step", -1, 0, math.MaxInt)
	if wantsBest || wantsLast {
		step = -1
	} else if err != nil {
		return refuseValue("step", q.Get("step"), fmt.Sprintf("0 to %d, best or last", math.MaxInt))
	}
	j, err := s.Get(ctx, r.PathValue("id"))
	if err != nil {
		return err
	}
	store, err := g.openStore(ctx, s, j.Id)
	if err != nil {
		return err
	}
	defer store.Close()
	dir, err := chooseCheckpoint(j, int64(step))
	if wantsBest {
		dir, err = chooseBest(w, j)
	}
	if err != nil {
		return err
	}
	if q.Get("step") == "" && j.State != rpcpb.JobState_JOB_STATE_SUCCEEDED {
		return refuse(http.StatusConflict, "%v: the state of job %s is %s; to get its newest checkpoint anyway, add ?step=last",
			runname.ErrNoResult, j.Id, api.StateName(j.State))
	}
	model, err := checkpoints.OpenModelFile(ctx, store, dir)
	if errors.Is(err, checkpoints.ErrNotExist) && checkpoints.IsDamage(err) {
		return refuse(http.StatusNotFound, "%v", runstore.ExplainMissing(ctx, store, dir, err))
	} else if err != nil {
		return err
	}
	if err := checkWholeModel(w, r, store, dir, j, model.Manifest.Step > 0); err != nil {
		return err
	}
	h := w.Header()
	name := fmt.Sprintf("%s-step-%d.safetensors", j.Id, model.Manifest.Step)
	h.Set("Content-Type", "application/octet-stream")
	h.Set("Content-Disposition", mime.FormatMediaType("attachment", map[string]string{"filename": name}))
	h.Set("Content-Length", strconv.FormatInt(model.Size(), 10))
	h.Set("Cache-Control", "no-store")
	h.Set("Ringleader-Step", fmt.Sprint(model.Manifest.Step))
	if r.Method == http.MethodHead {
		return nil
	}
	if err = model.Copy(ctx, patientWriter{w}); err != nil && ctx.Err() == nil {
		g.Log.Warn("a download of weights was cut off", "job", j.Id, "error", err)
	}
	abortAnswer(err)
	return nil
}

// checkWholeModel objects to a download that would lack entries of the model, as an export does.
func checkWholeModel(w http.ResponseWriter, r *http.Request, store checkpoints.Store, dir string, j *rpcpb.JobInfo, isTrained bool) error {
	waivers := objection.OfQuery(r.URL.Query()["waive"])
	if err := waivers.CheckNames(objection.PartialModel); err != nil {
		return refuseValue("waive", r.URL.Query().Get("waive"), string(objection.PartialModel))
	}
	spec, _ := job.FromCanonical(j.Spec) // an archived job may have none
	found, err := checkpoints.ObjectToPartialModel(r.Context(), store, dir, isTrained && spec.What.HasOwnOptimizer())
	if err != nil {
		return err
	}
	if err := waivers.Check(found...); err != nil {
		return &problem{Status: http.StatusConflict, Detail: err.Error(), Objections: found}
	}
	for _, note := range waivers.NoteUnneeded(found, objection.PartialModel) {
		w.Header().Add(warningHeader, note)
	}
	return nil
}

// chooseBest returns the directory of a job's best checkpoint, as JOB/step-best does.
func chooseBest(w http.ResponseWriter, j *rpcpb.JobInfo) (string, error) {
	dir, err := runname.CheckBest(j.Id, j.Spec, j.Best.GetDirectory())
	if err != nil {
		return "", refuse(http.StatusNotFound, "%v", err)
	}
	if described := api.DescribeJob(j); described.LacksBest() {
		w.Header().Add(warningHeader, printable.Escape(described.FormatBest()))
	}
	return dir, nil
}

// chooseCheckpoint returns the directory of a job's checkpoint at a step, or of its newest one if
// the step is negative.
func chooseCheckpoint(j *rpcpb.JobInfo, step int64) (string, error) {
	if c := client.FindCheckpoint(j, step); c != nil {
		return c.Directory, nil
	}
	var steps []string
	for _, c := range slices.Backward(j.Checkpoints) {
		steps = append(steps, fmt.Sprint(c.Step))
	}
	if len(steps) == 0 {
		return "", refuse(http.StatusNotFound, "job %s is %s, and has no checkpoint on record", j.Id, api.StateName(j.State))
	}
	allowed := strings.Join(steps[:min(len(steps), 20)], ", ")
	return "", &problem{
		Status: http.StatusNotFound, Field: "step", Value: fmt.Sprint(step), Allowed: allowed,
		Detail: fmt.Sprintf("job %s has no checkpoint at step %d; its newest are at %s", j.Id, step, allowed),
	}
}

// patientWriter writes a long answer. A reader that takes nothing for long loses it.
type patientWriter struct{ w http.ResponseWriter }

func (p patientWriter) Write(part []byte) (int, error) {
	err := http.NewResponseController(p.w).SetWriteDeadline(time.Now().Add(idleLimit))
	if err != nil && !errors.Is(err, http.ErrNotSupported) {
		return 0, err
	}
	return p.w.Write(part)
}

// filesView is what the page of a job shows of its store.
type filesView struct {
	HasLogs, HasWeights bool          // the caller may get them
	Lines               []runlog.Line // the newest
	Problem             string        // why there are no lines
	Outputs             []outputLink
}

// A page has at most shownLines lines of the logs, and waits filesLimit for them.
const (
	shownLines = 200
	filesLimit = 3 * time.Second
)

func (g *Gateway) viewFiles(ctx context.Context, s *session, j api.Job) (v filesView) {
	ctx, cancel := context.WithTimeout(ctx, filesLimit)
	defer cancel()
	tail := logTail{g: g, s: s, job: j}
	defer tail.close()
	tail.update(ctx)
	if v = tail.view; tail.isDenied {
		return v
	}
	if store, err := g.openStore(ctx, s, j.ID); err == nil {
		defer store.Close()
		files, _ := outputs.ListOfRun(ctx, store, j.Run) // the logs have the problems of the store
		v.Outputs = linkOutputs(j.ID, files)
	}
	return v
}
