package gateway

import (
	"context"
	"net/http"
	"slices"

	"github.com/ringleader-dev/ringleader/app/gateway/api"
	"github.com/ringleader-dev/ringleader/checkpoints/curves"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

const (
	defaultPoints = 1000
	maxPoints     = 100_000
)

// getSeries answers with the curves of a job: all, or those that the query names.
func (g *Gateway) getSeries(r *http.Request, s *session) (any, error) {
	q := r.URL.Query()
	points, err := readNumber(q, "points", defaultPoints, 4, maxPoints)
	if err != nil {
		return nil, err
	}
	got, err := s.GetCurve(r.Context(), r.PathValue("id"))
	if err != nil {
		return nil, err
	}
	curves := g.readCurves(r.Context(), got, points, addScores)
	if names := q["name"]; len(names) > 0 {
		curves = slices.DeleteFunc(curves, func(c api.Curve) bool { return !slices.Contains(names, c.Name) })
	}
	return map[string]any{"series": curves}, nil
}

// readCurves returns the stored curves of a job, and their ends from the leader's memory. add
// completes them from the job's checkpoints. The result is not nil.
func (g *Gateway) readCurves(
	ctx context.Context, got *rpcpb.GetJobResponse, points int, add func([]api.Curve, *rpcpb.JobInfo) []api.Curve,
) []api.Curve {
	var stored []api.Curve
	var err error
	if g.ReadThinnedCurves != nil {
		stored, err = g.ReadThinnedCurves(ctx, api.DescribeJob(got.Job), points)
	} else if g.ReadCurves != nil {
		stored, err = g.ReadCurves(ctx, api.DescribeJob(got.Job))
	}
	if err != nil {
		g.Log.Debug("the stored curves of a job cannot be read", "job", got.Job.Id, "error", err)
	}
	curves := append([]api.Curve{}, stored...)
	curves = extendCurve(curves, "loss", got.Curve, (*rpcpb.CurvePoint).GetLoss)
	curves = extendCurve(curves, "users_per_s", got.Curve, (*rpcpb.CurvePoint).GetUsersPerS)
	curves = add(curves, got.Job)
	for i, c := range curves {
		curves[i] = c.Thin(points)
	}
	return curves
}

// extendCurve adds the points that follow the end of a stored curve.
func extendCurve(
	curves []api.Curve, name string, points []*rpcpb.CurvePoint, value func(*rpcpb.CurvePoint) float64,
) []api.Curve {
	i := slices.IndexFunc(curves, func(c api.Curve) bool { return c.Name == name })
	if i < 0 {
		i = len(curves)
		curves = append(curves, api.Curve{Name: name, Steps: []int64{}, Values: []float64{}})
	}
	c := &curves[i]
	for _, p := range points {
		if n := len(c.Steps); n == 0 || p.Step > c.Steps[n-1] {
			c.Steps, c.Values = append(c.Steps, p.Step), append(c.Values, value(p))
		}
	}
	return curves
}

// addScores adds the scores of a job's checkpoints, unless the store has curves of its evaluations.
func addScores(all []api.Curve, j *rpcpb.JobInfo) []api.Curve {
	if slices.ContainsFunc(all, func(c api.Curve) bool { return curves.IsScore(c.Name) }) {
		return all
	}
	c := api.Curve{Name: readKind(api.Job{Spec: j.Spec}).scoreCurve, Steps: []int64{}, Values: []float64{}}
	for _, p := range j.Checkpoints {
		if p.Score != nil {
			c.Steps, c.Values = append(c.Steps, p.Step), append(c.Values, *p.Score)
		}
	}
	return append(all, c)
}

// addMetric is addScores for pages, which show the values of the metric under its name. The store
// may lack the newest of them.
func addMetric(all []api.Curve, info *rpcpb.JobInfo) []api.Curve {
	j := api.DescribeJob(info)
	kind := readKind(j)
	if kind.metricCurve == "" {
		return addScores(all, info)
	}
	var points []*rpcpb.CurvePoint
	for _, c := range j.Checkpoints {
		if c.Score != nil {
			points = append(points, &rpcpb.CurvePoint{Step: c.Step, Loss: kind.Value(*c.Score)})
		}
	}
	return extendCurve(all, kind.metricCurve, points, (*rpcpb.CurvePoint).GetLoss)
}
