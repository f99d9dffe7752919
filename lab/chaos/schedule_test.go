package chaos

import (
	"reflect"
	"slices"
	"testing"
)

// TestDrawSchedule: a schedule is a function of seed and round, its faults can be injected, and
// every form of fault occurs.
func TestDrawSchedule(t *testing.T) {
	seen := map[string]bool{}
	for round := range 300 {
		s3 := round%2 == 1
		s := drawSchedule(3, round, FaultsPerRound, s3)
		if again := drawSchedule(3, round, FaultsPerRound, s3); !reflect.DeepEqual(s, again) {
			t.Fatalf("round %d: %+v, and again: %+v", round, s, again)
		}
		faults := mustParse(t, s.Faults...)
		if err := checkFaults(faults, s.Workers, 0, jobSteps); err != nil {
			t.Errorf("round %d: %v", round, err)
		}
		if len(s.Faults) != FaultsPerRound || !slices.IsSortedFunc(faults, func(a, b fault) int { return int(a.step - b.step) }) {
			t.Errorf("round %d: %v; want %d faults in the order of their steps", round, s.Faults, FaultsPerRound)
		}
		checkSchedule(t, s, faults)
		s.trainTowers(round)
		if err := checkFaults(mustParse(t, s.Faults...), s.Workers, 0, jobSteps+towerSteps); err != nil {
			t.Errorf("round %d with towers: %v", round, err)
		}
		s.addDisasters(3, round)
		for _, f := range append(faults, mustParse(t, s.Faults...)...) {
			seen[f.kind+":"+f.target] = true
		}
	}
	for _, f := range slices.Concat(forms, disasterForms, serverForms) {
		if name := f.kind + ":" + f.target; !seen[name] && name != "kill:leader" {
			t.Errorf("%s never occurs", name)
		}
	}
	first := drawSchedule(3, 0, FaultsPerRound, false)
	if reflect.DeepEqual(first, drawSchedule(4, 0, FaultsPerRound, false)) || reflect.DeepEqual(first, drawSchedule(3, 1, FaultsPerRound, false)) {
		t.Error("two schedules are equal")
	}
}

// checkSchedule checks that no fault makes the job fail or has no effect.
func checkSchedule(t *testing.T, s Schedule, faults []fault) {
	t.Helper()
	alive := s.Workers
	for i, f := range faults {
		if i > 0 && faults[i-1].kind == "flip-sum" && f.step == faults[i-1].step+1 && f.target == targetWorker && f.kind != "join" {
			t.Errorf("%s, before the workers have compared their states after %s", f.spec, faults[i-1].spec)
		}
		if f.target == targetServer && !s.S3 {
			t.Errorf("%s, without a server", f.spec)
		}
		if (f.kind == "cut-download" || f.kind == "flip-download") && (i+1 == len(faults) || faults[i+1].target != targetWorkers) {
			t.Errorf("%s, and no worker loads a checkpoint: %v", f.spec, s.Faults)
		}
		switch {
		case f.target != targetWorker:
		case f.kind == "kill", f.kind == "drain":
			alive--
		case f.kind == "join":
			alive++
		}
		if alive < 1 || alive > mostWorkers {
			t.Errorf("%d workers after %s", alive, f.spec)
		}
	}
}
