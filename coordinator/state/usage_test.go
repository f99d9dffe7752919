package state

import (
	"bytes"
	"fmt"
	"iter"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/proto/logpb"
)

var midnight = time.Date(2030, 3, 2, 0, 0, 0, 0, time.UTC)

// atSecond gives a command a time, in seconds after midnight.
func atSecond(s int64, c *logpb.Command) *logpb.Command {
	c.TimeMs = midnight.UnixMilli() + 1000*s
	return c
}

func upkeepCommand() *logpb.Command {
	return &logpb.Command{TimeMs: 1, Command: &logpb.Command_UpkeepBegan{UpkeepBegan: &logpb.UpkeepBegan{}}}
}

func countCommand() *logpb.Command {
	return &logpb.Command{Command: &logpb.Command_UsageCounted{UsageCounted: &logpb.UsageCounted{}}}
}

func wantUsage(t *testing.T, rows iter.Seq[*logpb.Usage], want string) {
	t.Helper()
	got := ""
	for u := range rows {
		got += fmt.Sprintf("[%s %s %s %d]", u.Day, u.Person, u.Device, u.DeviceMs/1000)
	}
	if got != want {
		t.Errorf("usage %s, want %s", got, want)
	}
}

func newUsageState(t *testing.T, first ...*logpb.Command) *checkedState {
	submit := submitCommand("j", "", newDemand())
	submit.GetJobSubmitted().Owner = "ann"
	return newCheckedState(t, append(first, submit, registerCommand("a"), registerCommand("b"), registerCommand("c"))...)
}

func TestUsageFollowsGangs(t *testing.T) {
	m := newUsageState(t, upkeepCommand())
	m.mustApply(atSecond(-100, generationCommand("j", 1, 0, "a")))
	m.mustApply(atSecond(-40, countCommand()))
	m.mustApply(atSecond(-30, generationCommand("j", 2, 0, "a", "b", "c")))
	m.mustRefuse(atSecond(-20, generationCommand("j", 2, 0, "a")), ErrStale)
	wantUsage(t, m.view.UsageUntil(midnight.Add(time.Second)), "[2030-03-01 ann cpu 160][2030-03-02 ann cpu 3]")
	wantUsage(t, m.view.Usage(), "[2030-03-01 ann cpu 70]")

	var snapshot bytes.Buffer
	err := m.view.WriteSnapshot(&snapshot)
	if err == nil {
		m.State, err = ReadSnapshot(&snapshot)
	}
	if err != nil {
		t.Fatal(err)
	}
	m.mustApply(atSecond(10, failCommand("j", 2)))
	m.mustApply(atSecond(70, countCommand()))
	m.mustApply(beginDeletionCommand("j"))
	m.mustApply(endDeletionCommand("j"))
	wantUsage(t, m.view.UsageUntil(midnight.Add(time.Hour)), "[2030-03-01 ann cpu 160][2030-03-02 ann cpu 30]")
}

func TestUsageWithOddTimes(t *testing.T) {
	for name, c := range map[string]struct {
		upkeep, end int64
		want        string
	}{
		"the gang is older than the upgrade":   {150, 200, "[2030-03-02 ann cpu 50]"},
		"the next leader's clock is behind":    {0, 90, ""},
		"the whole cluster was down for a day": {0, 86_400, "[2030-03-02 ann cpu 600]"},
	} {
		t.Run(name, func(t *testing.T) {
			m := newUsageState(t)
			m.mustApply(atSecond(50, generationCommand("j", 1, 0, "a", "b")))
			m.mustApply(atSecond(100, generationCommand("j", 2, 0, "a")))
			m.mustApply(atSecond(c.upkeep, upkeepCommand()))
			m.mustApply(atSecond(c.end, failCommand("j", 2)))
			wantUsage(t, m.view.Usage(), c.want)
		})
	}
}

func TestOldDaysAreMerged(t *testing.T) {
	usageLimit = 3
	t.Cleanup(func() { usageLimit = MaxUsage })
	m := newUsageState(t, upkeepCommand())
	m.mustApply(atSecond(0, generationCommand("j", 1, 0, "a")))
	for day := range int64(5) {
		m.mustApply(atSecond((day+1)*86_400, countCommand()))
	}
	wantUsage(t, m.view.Usage(), "[ ann cpu 1800][2030-03-05 ann cpu 600][2030-03-06 ann cpu 600]")
}

func presenceCommand(generation uint64, absent ...*logpb.Absence) *logpb.Command {
	return &logpb.Command{Command: &logpb.Command_PresenceChanged{PresenceChanged: &logpb.PresenceChanged{
		JobId: "j", Generation: generation, Absent: absent,
	}}}
}

func TestUsageLeavesOutAbsentMembers(t *testing.T) {
	absentSince := func(rank int32, s int64) *logpb.Absence {
		return &logpb.Absence{Rank: rank, SinceMs: midnight.UnixMilli() + 1000*s}
	}
	m := newUsageState(t, upkeepCommand())
	m.mustApply(atSecond(0, generationCommand("j", 1, 0, "a", "b")))
	m.mustApply(atSecond(60, countCommand()))
	m.mustRefuse(atSecond(61, presenceCommand(2, absentSince(0, 50))), ErrStale)
	m.mustRefuse(atSecond(61, presenceCommand(1, absentSince(2, 50))), ErrInvalid)
	m.mustRefuse(atSecond(61, presenceCommand(1, absentSince(1, 50), absentSince(1, 50))), ErrInvalid)
	m.mustApply(atSecond(72, presenceCommand(1, absentSince(0, 50), absentSince(1, 70))))
	m.mustApply(atSecond(120, countCommand()))
	wantUsage(t, m.view.Usage(), "[2030-03-02 ann cpu 130]") // what was counted of a stays
	m.mustApply(atSecond(130, presenceCommand(1, absentSince(1, 129))))
	m.mustApply(atSecond(200, failCommand("j", 1)))
	wantUsage(t, m.view.Usage(), "[2030-03-02 ann cpu 270]") // a has returned, and b has not
}
