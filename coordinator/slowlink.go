package coordinator

import (
	"slices"
	"time"

	"github.com/ringleader-dev/ringleader/coordinator/history"
	"github.com/ringleader-dev/ringleader/coordinator/schedule"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// A link becomes slow if it is busy for more than linkMatters of the time, and the usual rate is
// more than linkSlowBegins times its own. The usual rate is the median of the gang's other links,
// or the best that this link has shown.
const (
	linkMatters    = 0.3
	linkSlowBegins = 3
	linkSlowEnds   = 2
	linkEvidence   = 100 * time.Millisecond
)

// gangLinks has the links between the machines of one generation.
type gangLinks struct {
	generation uint64
	bySender   map[string]*linkPace
}

type linkPace struct {
	pace
	rate, best float64 // bytes a second
}

// onLinkLoad notes in the job's history when a link becomes slow and when it has recovered.
func (l *leadership) onLinkLoad(sess *session, m *rpcpb.LinkLoad) error {
	j := l.jobOfMember(m.GetJobId(), m.GetGeneration(), sess.id)
	if j == nil || l.jobOfMember(m.JobId, m.Generation, m.To) == nil {
		return nil
	}
	t := l.trackJob(j.Id)
	if t.links.generation != m.Generation {
		t.links = gangLinks{m.Generation, map[string]*linkPace{}}
	}
	own, usual, changed := t.links.add(l.c.cfg.Now(), sess.id, m)
	if !changed {
		return nil
	}
	v, step := l.c.fsm.View(), t.progress.GetStep()
	link := history.Link{From: sess.id, To: m.To, Machines: [2]string{schedule.DescribeMachine(v.Worker(sess.id)), schedule.DescribeMachine(v.Worker(m.To))}}
	if own.slow {
		return l.noteOnce(j.Id, history.LinkSlow(link, step, own.rate, usual))
	}
	return l.noteOnce(j.Id, history.LinkFast(link, step))
}

// add records a report, and says whether the link has become slow or has recovered with it.
func (g gangLinks) add(now time.Time, sender string, m *rpcpb.LinkLoad) (own *linkPace, usual float64, changed bool) {
	if g.bySender[sender] == nil {
		g.bySender[sender] = &linkPace{}
	}
	own = g.bySender[sender]
	// A shorter time is too coarse to give more than a lower bound of the rate.
	own.rate = 1000 * float64(m.Bytes) / float64(max(m.BusyMs, linkEvidence.Milliseconds()))
	own.best = max(own.best, own.rate)
	matters := float64(m.BusyMs) > linkMatters*float64(m.PeriodMs)
	if usual = own.best; matters && len(g.bySender) > 1 {
		var rates []float64
		for _, p := range g.bySender {
			rates = append(rates, p.rate)
		}
		slices.Sort(rates)
		usual = max(usual, medianOfOthers(rates, own.rate))
	}
	return own, usual, own.update(now, matters && usual > linkSlowBegins*own.rate, !matters || usual < linkSlowEnds*own.rate)
}
