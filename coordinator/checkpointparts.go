package coordinator

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/coordinator/history"
	"github.com/ringleader-dev/ringleader/coordinator/state"
	"github.com/ringleader-dev/ringleader/proto/logpb"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// partsOfGeneration collects which members of a generation have written their parts of a
// checkpoint.
type partsOfGeneration struct {
	generation     uint64
	steps          map[int64]map[string]*rpcpb.PartsWritten // by step, then worker
	contradictions int                                      // since the last commit
	failures       int                                      // reports of failed writes
	evaluated      map[int64]bool                           // steps whose evaluation has ended
}

// maxStepsInFlight bounds the unfinished checkpoints of a job. A member writes one at a time, and
// members are at most one checkpoint apart.
const maxStepsInFlight = 4

func (l *leadership) partsOf(j *logpb.Job) *partsOfGeneration {
	g := l.trackJob(j.Id).parts
	if now := state.Current(j).Number; g == nil || g.generation != now {
		g = &partsOfGeneration{
			generation: now, steps: map[int64]map[string]*rpcpb.PartsWritten{}, evaluated: map[int64]bool{},
		}
		l.trackJob(j.Id).parts = g
	}
	return g
}

func (g *partsOfGeneration) addParts(worker string, m *rpcpb.PartsWritten) {
	if g.steps[m.Step] == nil {
		g.steps[m.Step] = map[string]*rpcpb.PartsWritten{}
	}
	g.steps[m.Step][worker] = m
	for len(g.steps) > maxStepsInFlight {
		delete(g.steps, slices.Min(slices.Collect(maps.Keys(g.steps))))
	}
}

// forgetUpTo drops the parts of all steps up to this one.
func (g *partsOfGeneration) forgetUpTo(step int64) {
	maps.DeleteFunc(g.steps, func(s int64, _ map[string]*rpcpb.PartsWritten) bool { return s <= step })
}

// newestComplete returns the newest step for which every member has reported its parts, and all
// files of that step. Without such a step it returns -1.
func (g *partsOfGeneration) newestComplete(gen *logpb.Generation) (step int64, files []*rpcpb.FileInfo) {
	step = -1
	if g == nil || g.generation != gen.Number {
		return step, nil
	}
	for s, parts := range g.steps {
		if s > step && len(parts) == len(gen.Members) {
			step = s
		}
	}
	for _, m := range gen.Members {
		files = append(files, g.steps[step][m.WorkerId].GetFiles()...)
	}
	return step, files
}

// chooseWriter returns the member that completes a checkpoint for which all have reported: the
// first one that could write. If none could, they take turns, and isAble is false.
func (g *partsOfGeneration) chooseWriter(gen *logpb.Generation, step int64) (worker string, isAble bool) {
	for _, m := range gen.Members {
		if g.steps[step][m.WorkerId].Failed == nil {
			return m.WorkerId, true
		}
	}
	return gen.Members[g.failures%len(gen.Members)].WorkerId, false
}

// checkWriters lets a checkpoint fail if all members have reported, and none can complete it.
func (l *leadership) checkWriters(j *logpb.Job, step int64) error {
	g, gen := l.partsOf(j), state.Current(j)
	if len(g.steps[step]) < len(gen.Members) {
		return nil
	}
	if _, isAble := g.chooseWriter(gen, step); isAble {
		return nil
	}
	first := gen.Members[0].WorkerId
	return l.failCheckpoint(j, first, g.steps[step][first].Failed)
}

// noteStandIn names the members whose files another one has written, one for each machine.
func (l *leadership) noteStandIn(j *logpb.Job, writer string, parts map[string]*rpcpb.PartsWritten) error {
	named := map[string]bool{}
	for _, id := range memberIDs(state.Current(j)) {
		if failed, host := parts[id].GetFailed(), l.c.fsm.View().Worker(id).GetHost(); failed != nil && id != writer && !named[host] {
			named[host] = true
			if err := l.noteOnce(j.Id, history.StoodIn(id, host, writer, failed.Error)); err != nil {
				return err
			}
		}
	}
	return nil
}

// sendWriteManifest has the newest checkpoint completed for which all members have reported.
func (l *leadership) sendWriteManifest(j *logpb.Job, g *logpb.Generation) {
	parts := l.trackJob(j.Id).parts
	step, files := parts.newestComplete(g)
	if step < 0 || l.delaysEnd(j, step) {
		return
	}
	writer, _ := parts.chooseWriter(g, step)
	s, key := l.sessions[writer], stepKey{j.Id, g.Number, step}
	if s == nil || s.manifest == key {
		return
	}
	s.manifest = key
	slices.SortFunc(files, func(a, b *rpcpb.FileInfo) int {
		return cmp.Or(strings.Compare(a.Name, b.Name), strings.Compare(a.Sha256, b.Sha256))
	})
	files = slices.CompactFunc(files, func(a, b *rpcpb.FileInfo) bool { return a.Name == b.Name && a.Sha256 == b.Sha256 })
	m := &rpcpb.WriteManifest{JobId: j.Id, Generation: g.Number, Step: step, Files: files, TakesTurns: true}
	first := parts.steps[step][g.Members[0].WorkerId]
	m.EvaluationPassed = first.Final && first.Evaluated.GetError() == ""
	m.Scored, m.Metric = listScored(j)
	s.queueMessage(&rpcpb.AttachResponse{Message: &rpcpb.AttachResponse_WriteManifest{WriteManifest: m}})
}
