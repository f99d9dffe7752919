package bench

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/impressions"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/scratch"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/job/recspec"
	"github.com/ringleader-dev/ringleader/recommender/model"
	"github.com/ringleader-dev/ringleader/recommender/serving/server"
	"github.com/ringleader-dev/ringleader/worker/device"
	"github.com/ringleader-dev/ringleader/worker/device/devices"
	"github.com/ringleader-dev/ringleader/worker/device/timed"
)

// baselineRow names the row of a ranker without a tower, with which table 1 compares the others.
const baselineRow = "base"

// completeRankerRows adds to the rows a to e what only a ranker's report has: the baseline, each
// row's increase over it, and the work that a request gives to the GPU.
func (o *PlacementOptions) completeRankerRows(ctx context.Context, r *PlacementReport, bodies [][][]byte) error {
	c, err := o.Opener.Stores.LoadCheckpointWithJob(ctx, o.Ranker, io.Discard)
	if err != nil {
		return err
	}
	base, err := o.measureBaseline(ctx, c.Job, r.Rows[:len(bodies)], bodies)
	if err != nil {
		return fmt.Errorf("measure the ranker without a tower: %w", err)
	}
	for i := range r.Rows {
		row, size := &r.Rows[i], i%len(bodies)
		if row.Load != nil {
			row.Increase = new(row.Load.P50/base[size].Load.P50 - 1)
		}
		if row.answer != nil {
			row.Difference = new(findLargestDifference(row.answer, r.Rows[size].answer))
		}
	}
	if o.Device != "cpu" {
		err = o.countRows(ctx, c.Job.What, r.Rows[len(bodies):])
	}
	r.Rows = slices.Concat(base, r.Rows)
	return err
}

// measureBaseline measures the CPU's answers with the job's ranker, less its tower. That ranker is
// not trained, because its speed does not depend on its weights.
func (o *PlacementOptions) measureBaseline(
	ctx context.Context, spec job.Spec, sizes []PlacementRow, bodies [][][]byte,
) (rows []PlacementRow, err error) {
	temp, err := scratch.CreateTemp("ringleader-bench-")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, temp.Remove()) }()
	spec.What.Ranker.Tower = recspec.TowerNone
	if err := o.writeUntrainedRanker(ctx, temp.Path, spec); err != nil {
		return nil, err
	}
	for _, size := range sizes {
		rows = append(rows, PlacementRow{Row: baselineRow, Placement: "cpu", Actions: size.Actions, Candidates: size.Candidates})
	}
	baseline := *o
	baseline.Ranker = temp.Path
	return rows, baseline.measureRows(ctx, rows, bodies, "cpu", model.PlaceDevice)
}

// writeUntrainedRanker writes a checkpoint with the first parameters of a job on the data set.
func (o *PlacementOptions) writeUntrainedRanker(ctx context.Context, dir string, spec job.Spec) error {
	meta, err := o.Opener.ReadDataMeta(ctx, o.Data)
	if err != nil {
		return err
	}
	spec.What.DataDigest = meta.Digest
	_, params, err := initRanker(spec.What, meta)
	if err != nil {
		return err
	}
	text, err := job.Canonical(spec)
	if err != nil {
		return err
	}
	store, err := o.Opener.Stores.OpenStore(ctx, dir)
	if err != nil {
		return err
	}
	defer store.Close()
	// A server reads no moments, but a checkpoint must have them.
	state := &checkpoints.State{Job: spec.What.Digest(), Params: params, Moment1: params, Moment2: params}
	_, err = checkpoints.Write(ctx, store, "", state, text, checkpoints.Manifest{})
	return err
}

func initRanker(what job.What, meta dataset.Meta) (_ *model.Ranker, params []checkpoints.Tensor, err error) {
	m, err := model.NewTrainable(what, meta)
	if err != nil {
		return nil, nil, exitcode.With(exitcode.Input, err)
	}
	ranker := m.(*model.Ranker)
	values := make([]float32, ranker.Size())
	for _, t := range ranker.Tensors() {
		params = append(params, checkpoints.Tensor{Name: t.Name, Shape: t.Shape, Data: values[t.Offset:][:t.Len()]})
	}
	return ranker, params, ranker.Init(values)
}

// fetchAnswer returns a server's answer to a request.
func fetchAnswer(ctx context.Context, url string, body []byte) (*server.Response, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, url+"/v1/recommend", bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	request.Header.Set("Content-Type", "application/json")
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: time.Minute}
	answer, err := client.Do(request)
	if err != nil {
		return nil, err
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	if err != nil {
		return nil, err
	}
	var response server.Response
	if answer.StatusCode != http.StatusOK || json.Unmarshal(text, &response) != nil {
		return nil, fmt.Errorf("fetch an answer: status %d, %.300s", answer.StatusCode, bytes.TrimSpace(text))
	}
	return &response, nil
}

// findLargestDifference compares the probabilities of two answers, whose orders may differ.
func findLargestDifference(got, want *server.Response) (largest float64) {
	labels := map[string]map[string]float64{}
	for _, item := range got.Items {
		labels[item.Item] = item.Labels.ByName()
	}
	for _, item := range want.Items {
		for label, p := range item.Labels.ByName() {
			largest = max(largest, math.Abs(labels[item.Item][label]-p))
		}
	}
	return largest
}

// countRows counts the launches and copies of one request in each of the rows b to e.
func (o *PlacementOptions) countRows(ctx context.Context, what job.What, rows []PlacementRow) (err error) {
	data, closeData, err := o.Opener.OpenData(ctx, o.Data)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, closeData()) }()
	c := &requestCounter{}
	if c.ranker, c.params, err = initRanker(what, data.Meta()); err != nil {
		return err
	}
	if c.catalogue, err = c.ranker.NewRankerCatalogue(ctx, data); err != nil {
		return err
	}
	if c.gpu, err = devices.OpenDevice(devices.DeviceOptions{Name: o.Device, Lanes: 1}); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.gpu.Close()) }()
	if c.host, err = devices.OpenDevice(devices.DeviceOptions{Name: "cpu", Lanes: 1}); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.host.Close()) }()
	for i := range rows {
		request := makeBlankRequest(data.Meta(), c.ranker.Encoding(), what.Ranker, rows[i].Actions, rows[i].Candidates)
		if err := c.countRequest(ctx, &rows[i], request); err != nil {
			return err
		}
	}
	return nil
}

// makeBlankRequest returns a request whose values are all 0. Counts depend only on its sizes.
func makeBlankRequest(meta dataset.Meta, e *dataset.Encoding, ranker recspec.Ranker, actions, candidates int) *impressions.Batch {
	actions = min(actions, ranker.Past)
	numbers, categories := e.Features.CountFeatures()
	user, _ := meta.Ranking.FindUser(ranker.User)
	b := &impressions.Batch{
		Request: []uint64{0}, Offset: []int32{0, int32(candidates)}, PastOffset: []int32{0, int32(actions)},
		Item: make([]int32, candidates), Surface: make([]int32, candidates), Labels: make([]int32, candidates),
		Counters:   make([]float32, candidates*len(e.Counters)),
		Numbers:    make([]float32, candidates*numbers),
		Categories: make([]int32, candidates*categories),
		UserVector: make([]float32, user.Dim),
		PastItem:   make([]int32, actions), PastAction: make([]int32, actions), PastAgeMS: make([]int64, actions),
	}
	if e.Positions != nil {
		b.Position = make([]int32, candidates)
	}
	if meta.Durations {
		b.PastDuration = make([]float32, actions)
	}
	return b
}

// requestCounter counts what a ranker's scorer asks of a GPU.
type requestCounter struct {
	ranker    *model.Ranker
	params    []checkpoints.Tensor
	catalogue *model.RankerCatalogue
	gpu, host device.Device
}

func (c *requestCounter) countRequest(ctx context.Context, row *PlacementRow, request *impressions.Batch) (err error) {
	reporter, ok := device.As[device.LaunchReporter](c.gpu)
	if !ok {
		return exitcode.With(exitcode.Usage, fmt.Errorf("--device %s launches no kernels: want a GPU, such as cuda:0", c.gpu.Name()))
	}
	recorded := timed.Wrap(c.gpu)
	scorer, err := c.ranker.NewScorer(recorded, c.params, c.catalogue)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, scorer.Close()) }()
	if err := scorer.PlaceInput(c.host, c.params, model.Placement(row.Placement)); err != nil {
		return err
	}
	if _, err := scorer.Scores(ctx, request); err != nil { // the first call also reserves memory
		return err
	}
	var launches atomic.Int64
	reporter.ReportLaunches(func(device.Launch) { launches.Add(1) })
	defer reporter.ReportLaunches(nil)
	recorded.Record(timed.Costs)
	_, err = scorer.Scores(ctx, request)
	row.Launches = int(launches.Load())
	for _, cost := range recorded.Costs() {
		if cost.Operator == "Upload" {
			row.Copies = cost.Calls
		}
	}
	return err
}
