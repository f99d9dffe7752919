package coordinator

import (
	"github.com/ringleader-dev/ringleader/coordinator/schedule"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// sendProbes tells the workers at both ends of each path to probe it.
func (l *leadership) sendProbes(byJob map[string][]schedule.Path) {
	v := l.c.fsm.View()
	for job, paths := range byJob {
		number, peers := l.paths.BeginProbes(l.c.cfg.Now(), job, paths)
		for id, others := range peers {
			p := &rpcpb.Probe{JobId: job, Number: number, Addresses: map[string]string{}, LimitMs: schedule.ProbeLimit.Milliseconds()}
			for _, other := range others {
				p.Addresses[other] = v.Worker(other).GetAddress()
			}
			if s := l.sessions[id]; s != nil {
				s.queueMessage(&rpcpb.AttachResponse{Message: &rpcpb.AttachResponse_Probe{Probe: p}})
			}
		}
	}
}

// onProbed records a worker's probes, and notes paths that have broken or healed.
func (l *leadership) onProbed(sess *session, m *rpcpb.Probed) error {
	for _, line := range l.paths.RecordAnswer(l.c.fsm.View(), m.GetJobId(), sess.id, m.GetNumber(), m.GetErrors()) {
		if err := l.addNote(m.JobId, line); err != nil {
			return err
		}
	}
	return nil
}
