package program

import (
	"context"
	"os"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/program/internal/pyproc"
)

// TrainReference has the library's own fit or train make the first steps of a job with a trainer,
// on the job's batches. It returns the tensors of float32, and those of a second training whose
// first weights have another last bit. The job must have been opened, and the options need a Debug.
func TrainReference(ctx context.Context, o Options, steps ringleader.Step) (weights [2][]checkpoints.RawTensor, err error) {
	o.hideSecrets()
	o.Hang, o.Assemble = 0, 0
	p := &Program{options: o}
	defer p.releaseProject()
	if err := p.setUpProject(ctx); err != nil {
		return weights, err
	}
	request, err := describeReference(ctx, &p.options, steps)
	if err != nil {
		return weights, err
	}
	files := make([]*os.File, len(weights))
	for i := range files {
		if files[i], err = pyproc.MemoryFile("reference"); err != nil {
			return weights, err
		}
		defer files[i].Close()
	}
	if p.options.arithmetic, err = findArithmetic(ctx, p.options); err != nil {
		return weights, err
	}
	process, err := startPython(&p.options)
	if err != nil {
		return weights, err
	}
	if err := callOnce(ctx, process, request, nil, pyproc.Timeout{}, files...); err != nil {
		return weights, err
	}
	for i, file := range files {
		st, err := p.readState(file)
		if err != nil {
			return weights, err
		}
		weights[i] = st.Model
	}
	return weights, nil
}

func describeReference(ctx context.Context, o *Options, steps ringleader.Step) (r pyproc.ReferenceRequest, err error) {
	w := &o.What
	sampler := NewSampler(*w, w.Program.Examples)
	listShards := func(step ringleader.Step) (shards []pyproc.ReferenceShard) {
		for s := ringleader.Shard(0); int(s) < w.Shards && err == nil; s++ {
			var indices []int
			if indices, err = sampler.drawIndices(ctx, step, s); len(indices) > 0 {
				shards = append(shards, pyproc.ReferenceShard{Seed: newShardRequest(w, step, s, nil).Seed, Indices: indices})
			}
		}
		return shards
	}
	r = pyproc.ReferenceRequest{
		OpenRequest: describeOpening(o), Examples: w.Program.Examples,
		Steps: sampler.Steps(), StepsPerEpoch: sampler.stepsOfEpoch(), Until: steps,
	}
	r.EpochEnd = listShards(ringleader.Step(r.StepsPerEpoch - 1))
	// The trainer reads the next batch before it calls the hooks that the job's update has called.
	for step := range min(steps+1, r.Steps) {
		r.Batches = append(r.Batches, listShards(step))
	}
	return r, err
}
