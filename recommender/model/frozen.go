package model

import (
	"github.com/ringleader-dev/ringleader/worker/device"
)

// frozenMaps has the linear maps of constant parameters, each from its first use on.
type frozenMaps map[linear]device.Frozen

func (p *layers) frozenMap(l linear) device.Frozen {
	if p.frozen[l] == nil {
		p.frozen[l] = device.Freeze(p.on, l.weight.mat(p.params), l.bias.vec(p.params))
	}
	return p.frozen[l]
}

// Freeze lets later calls of Scores use the device's operators for constant weights, which are
// faster and round differently. The numerics class does not cover them, so they are for serving,
// and not for an evaluation that may stop a job. Call it after PlaceInput.
func (s *Scorer) Freeze() {
	r := s.runner
	r.frozenMaps = frozenMaps{}
	if ramps := &r.m.net.own.ramps; ramps.isProjected() && r.front == nil {
		l := ramps.projection
		weights, bias := make([]float32, l.weight.rows*l.weight.cols), make([]float32, l.weight.rows)
		device.Download(s.lane, weights, l.weight.vec(s.params))
		device.Download(s.lane, bias, l.bias.vec(s.params))
		r.curves = device.FreezeCurves(s.lane, r.m.encoding.Features.ProjectKnots(weights, bias), len(bias))
	}
}
