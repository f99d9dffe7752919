package e2e

import (
	"encoding/json"
	"strings"
	"testing"
)

// measurePlacements trains a model, and returns the rows of ringleader bench placements that were
// measured.
func measurePlacements(t *testing.T, device string) (measured string) {
	t.Helper()
	run, _ := runLocal(t, writeJob(t, 15))
	text := mustRun(t, "bench", "placements", "--checkpoint", run, "--data", dataURL(t, run), "--device", device,
		"--actions", "2,8", "--candidates", "3", "--rate", "20", "--time", "200ms", "--json", "-")
	var r struct {
		Rows []struct {
			Row  string
			Load *struct {
				Answered int
				P50      float64 `json:"p50_ms"`
			}
		}
	}
	noError(t, json.Unmarshal([]byte(text), &r))
	if len(r.Rows) != 10 {
		t.Errorf("%d rows: want 5 placements with 2 numbers of actions", len(r.Rows))
	}
	for _, row := range r.Rows {
		if row.Load == nil {
			continue
		}
		measured += row.Row
		if row.Load.Answered != 4 || row.Load.P50 <= 0 {
			t.Errorf("row %s: %+v: want 4 answers", row.Row, row.Load)
		}
	}
	return measured
}

func TestPlacementBenchmark(t *testing.T) {
	t.Parallel()
	if measured := measurePlacements(t, "cpu"); measured != "aa" {
		t.Errorf("rows %s were measured without a GPU: want row a with both numbers of actions", measured)
	}
	_, stderr, err := runProgram(t, "bench", "placements", "--checkpoint", "run", "--data", "data", "--rate", "0")
	if exitCode(err) != 2 || !strings.Contains(stderr, "--rate 0") {
		t.Errorf("%v, %s", err, stderr)
	}
}

func TestCUDAPlacements(t *testing.T) {
	requireCUDA(t)
	if measured := measurePlacements(t, "cuda:0"); measured != "aabbccddee" {
		t.Errorf("rows %s were measured: want all", measured)
	}
}

// rankerRow is a row of ringleader bench placements --ranker.
type rankerRow struct {
	Row                  string
	Load                 *struct{ Answered int }
	Increase, Difference *float64
	Launches, Copies     int
}

// measureRankerPlacements trains a ranker, and checks the rows that the CPU computes. It returns
// the rows b to e.
func measureRankerPlacements(t *testing.T, flags ...string) []rankerRow {
	t.Helper()
	file, data := writeRankingJob(t, 3, "transformer")
	run, _ := runLocal(t, file)
	text := mustRun(t, append([]string{"bench", "placements", "--ranker", run, "--data", data,
		"--actions", "4", "--candidates", "3", "--rate", "20", "--time", "200ms", "--json", "-"}, flags...)...)
	var r struct{ Rows []rankerRow }
	noError(t, json.Unmarshal([]byte(text), &r))
	if len(r.Rows) != 6 {
		t.Fatalf("want the baseline and five placements: %s", text)
	}
	base, a := r.Rows[0], r.Rows[1]
	if base.Row != "base" || base.Load.Answered != 4 || a.Row != "a" || a.Load.Answered != 4 || a.Increase == nil {
		t.Errorf("want 4 answers of the baseline and of row a: %s", text)
	}
	return r.Rows[2:]
}

func TestRankerPlacementBenchmark(t *testing.T) {
	t.Parallel()
	for _, row := range measureRankerPlacements(t) {
		if row != (rankerRow{Row: row.Row}) {
			t.Errorf("without a GPU: %+v", row)
		}
	}
	_, stderr, err := runProgram(t, "bench", "placements", "--data", "data")
	if exitCode(err) != 2 || !strings.Contains(stderr, "RUN is missing") {
		t.Errorf("%v, %s", err, stderr)
	}
}

// TestCUDARankerPlacements: real servers give the same probabilities with each placement, and each
// placement leaves fewer launches to the GPU than the one before.
func TestCUDARankerPlacements(t *testing.T) {
	requireCUDA(t)
	rows := measureRankerPlacements(t, "--device", "cuda:0", "--count-only")
	for i, row := range rows {
		if row.Load != nil || *row.Difference > 1e-4 || row.Launches == 0 {
			t.Errorf("%+v with the difference %g", row, *row.Difference)
		}
		if i > 0 && (row.Copies != 1 || row.Launches >= rows[i-1].Launches) {
			t.Errorf("%+v follows %+v", row, rows[i-1])
		}
	}
}
