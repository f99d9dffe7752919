package evaluation

import (
	"bytes"
	"encoding/json"
	"math"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/synth"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/recommender/model"
	"github.com/ringleader-dev/ringleader/recommender/scoring"
	"github.com/ringleader-dev/ringleader/worker/device"
	"github.com/ringleader-dev/ringleader/worker/device/cpu"
)

// newUntrainedOptions returns the options for an untrained tiny model.
func newUntrainedOptions(t *testing.T, d *dataset.Dataset) Options {
	t.Helper()
	spec, err := job.Default("tiny")
	check(t, err)
	m, err := model.New(spec.What, d.Meta())
	check(t, err)
	flat := make([]float32, m.Size())
	check(t, m.Init(flat))
	dev, err := cpu.Open(cpu.Options{Lanes: 1})
	check(t, err)
	t.Cleanup(func() { check(t, dev.Close()) })
	o := Options{Data: d, Job: spec.What, Device: dev}
	for _, p := range m.Tensors() {
		n := 1
		for _, s := range p.Shape {
			n *= s
		}
		o.Params = append(o.Params, checkpoints.Tensor{Name: p.Name, Shape: p.Shape, Data: flat[p.Offset : p.Offset+n]})
	}
	return o
}

func TestRun(t *testing.T) {
	d := newSyntheticDataset(t, synth.Options{Users: 200, Items: 150, Dim: 8, Actions: 40})
	o := newUntrainedOptions(t, d)
	r, err := Run(t.Context(), o)
	check(t, err)
	// An untrained model starts as the identity and recommends items like those of the history.
	// Where users have tastes, this is better than popularity.
	if r.RecallAt10 <= r.Baselines["popular"].RecallAt10 || r.Users == 0 || r.Job != o.Job.Digest().String() || len(r.Baselines) != len(baselineNames)+2 || r.Baselines[towersName].RecallAt10 >= r.RecallAt10 {
		t.Errorf("%+v", r)
	}
	for name, b := range r.Baselines {
		if lead := b.ModelMinus; math.Abs(lead.RecallAt10-(r.RecallAt10-b.RecallAt10)) > 2e-6 || math.Abs(lead.NewOnly.RecallAt10-(r.NewOnly.RecallAt10-b.NewOnly.RecallAt10)) > 2e-6 {
			t.Errorf("the model's %+v minus %s's %+v: %+v", r.Result, name, b, lead)
		}
	}
	if !strings.Contains(r.Protocol, towersName) {
		t.Errorf("the protocol does not explain the row %s: %s", towersName, r.Protocol)
	}
	want, err := json.Marshal(r)
	check(t, err)
	for _, threads := range []int{1, 3} {
		o.Threads = threads
		again, err := Run(t.Context(), o)
		check(t, err)
		got, err := json.Marshal(again)
		check(t, err)
		if !bytes.Equal(got, want) {
			t.Errorf("%d threads:\n%s\n%s", threads, got, want)
		}
	}
	o.SkipBaselines = true
	alone, err := Run(t.Context(), o)
	check(t, err)
	if alone.RecallAt10 != r.RecallAt10 || alone.NewOnly.RecallAt10 != r.NewOnly.RecallAt10 || alone.Baselines != nil || strings.Contains(alone.Protocol, towersName) {
		t.Errorf("without baselines: %+v", alone)
	}
}

// The evaluated embeddings are those that the model computes for each user alone, at the cut, and
// for each item.
func TestEmbeddings(t *testing.T) {
	d := newSyntheticDataset(t, synth.Options{Users: 90, Items: 50, Dim: 8})
	o := newUntrainedOptions(t, d)
	p, err := preparePopulation(&o)
	check(t, err)
	if len(p.members) <= usersAtATime {
		t.Fatalf("only %d members", len(p.members))
	}
	open, err := openEmbedder(t.Context(), &o, 0)
	check(t, err)
	defer func() { check(t, open.Close()) }()
	e, err := open.embedMembers(t.Context(), p.members)
	check(t, err)

	m, err := model.New(o.Job, d.Meta())
	check(t, err)
	lane, err := o.Device.NewLane(nil)
	check(t, err)
	defer func() { check(t, lane.Close()) }()
	params, err := device.Alloc[float32](o.Device, m.Size())
	check(t, err)
	defer o.Device.Free(params.Addr)
	for i, tensor := range m.Tensors() {
		device.Upload(lane, params.Slice(tensor.Offset, tensor.Offset+len(o.Params[i].Data)), o.Params[i].Data)
	}
	r, err := m.NewRunner(o.Device, lane, d.Vectors(), nil)
	check(t, err)
	defer r.Close()
	items := make([]float32, p.items*open.Dim)
	check(t, r.Items(t.Context(), params, items))
	var b dataset.Batch
	user, scores := make([]float32, open.Dim), make([]float64, p.items)
	for k, member := range p.members {
		check(t, d.Windows(&b, o.Job.Model.Window, []int32{member.user}, []int64{d.Meta().CutMS}))
		check(t, r.Users(params, &b, user))
		e(k, [][]float64{scores})
		for i, s := range scores {
			want := 0.0
			for c := range user {
				want += float64(user[c]) * float64(items[i*open.Dim+c])
			}
			if math.Abs(s-want) > 1e-5 {
				t.Fatalf("member %d, item %d: score %g, want %g", k, i, s, want)
			}
		}
	}
}

// Equal vectors have equal scores at every place, and a product does not depend on the other users
// of the call.
func TestDot(t *testing.T) {
	for n := range 19 {
		a, b := make([]float32, n), make([]float32, n+3)
		want := 0.0
		for i := range a {
			a[i], b[i] = float32(i)*.37-2, 1/float32(i+1)
			want += float64(a[i]) * float64(b[i])
		}
		got := scoring.DotProduct(a, b)
		if math.Abs(float64(got)-want) > 1e-5 {
			t.Errorf("%d: %g, want %g", n, got, want)
		}
		if n == 0 {
			continue
		}
		// the third of 300 items is b
		items, scores := make([]float32, 300*n), make([]float64, 300)
		copy(items[2*n:], b[:n])
		copy(items[299*n:], b[:n])
		scoring.NewColumns(items, n).Multiply(a, [][]float64{scores})
		if scores[2] != float64(got) || scores[299] != scores[2] || scores[3] != 0 {
			t.Errorf("%d: products %g and %g, want %g", n, scores[2], scores[299], got)
		}
	}
}

func TestRunRefusesOtherModels(t *testing.T) {
	d := newSyntheticDataset(t, synth.Options{Dim: 8, Users: 60})
	for _, c := range []struct {
		want  string
		spoil func(*Options)
	}{
		{"no device", func(o *Options) { o.Device = nil }},
		{"tensors; the job's model has", func(o *Options) { o.Params = o.Params[1:] }},
		{"tensor 0 is other", func(o *Options) { o.Params[0].Name = "other" }},
		{"elements; its shape", func(o *Options) { o.Params[0].Data = o.Params[0].Data[1:] }},
		{"the job's model has", func(o *Options) { o.Job.Model.Window++ }},
		{"score of item", func(o *Options) {
			for i := range o.Params {
				for j := range o.Params[i].Data {
					o.Params[i].Data[j] = float32(math.NaN())
				}
			}
		}},
	} {
		o := newUntrainedOptions(t, d)
		c.spoil(&o)
		if _, err := Run(t.Context(), o); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("got %v, want %s", err, c.want)
		}
	}
}
