package schedule

import "testing"

// A member reaches neither of two free workers. The job leaves it only if it cannot train alone.
func TestChooseSide(t *testing.T) {
	for submission, leavesMember := range map[string]bool{"submit a min=1": false, "submit a min=2": true} {
		w := newWorld(t)
		w.runLine(submission)
		w.scheduleUntilQuiet()
		member := &end{id: "m", able: 1, ready: 1, member: 1}
		ends := map[string]*end{"m": member}
		for _, id := range []string{"x", "y"} {
			ends[id] = &end{id: id, able: 1, ready: 1, apart: []*end{member}}
			member.apart = append(member.apart, ends[id])
		}
		k := surveyCluster(w.now, w.v, DefaultPolicy())
		if out := k.chooseSide(k.claims[0], ends); out[member] != leavesMember || out[ends["x"]] == leavesMember {
			t.Errorf("%s: the member is left out: %v, a free worker: %v", submission, out[member], out[ends["x"]])
		}
	}
}
