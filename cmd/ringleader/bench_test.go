package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/internal/exitcode"
)

// TestBench prints a report as text, and writes the report as JSON.
func TestBench(t *testing.T) {
	file := filepath.Join(t.TempDir(), "report.json")
	out, err := command(t, "bench", "loss", "--users", "2", "--positions", "9", "--targets", "3", "--pool", "40", "--dim", "8", "--steps", "1", "--json", file)
	noError(t, err)
	text, err := os.ReadFile(file)
	noError(t, err)
	var report struct{ Digest string }
	noError(t, json.Unmarshal(text, &report))
	if report.Digest == "" || !strings.Contains(out, report.Digest) {
		t.Errorf("printed %q, want the digest %q", out, report.Digest)
	}
}

func TestBenchRefuses(t *testing.T) {
	for want, args := range map[string]string{
		`--preset "large": allowed: peer, next_item, pinnerformer, small, tiny`: "step --preset large",
		`--dtype "float16": allowed: float32, bfloat16`:                         "step --dtype float16",
		"--threads -1: allowed":                                                 "step --threads -1",
		"--steps 0: allowed":                                                    "step --steps 0",
		"--shards 5000: allowed":                                                "step --shards 5000",
		"--users -2: allowed":                                                   "step --users -2",
		"--shards 17: allowed: at most one for each of the 16 users":            "step --shards 17",
		"unknown flag: --bogus":                                                 "step --bogus",
		"unknown command":                                                       "bogus",
		`required flag(s) "data" not set`:                                       "train",
		"--dim 4: allowed: 16 to 4096":                                          "generate --out data --dim 4",
		"--users 0: allowed: 1 to 65536":                                        "loss --users 0",
		"--pool 0: allowed":                                                     "loss --pool 0",
		"--shards 3: allowed: 0 to 2":                                           "loss --users 2 --shards 3",
		"--dim 5000: allowed":                                                   "loss --dim 5000",
		`--device "tpu": allowed`:                                               "loss --device tpu",
		"--workers 0: allowed: 1 to 64":                                         "allreduce --workers 2,0",
		"--mib 5000: allowed: 1 to 4096":                                        "allreduce --mib 5000",
		`--codec "float8": allowed: exact64,`:                                   "allreduce --codec float8",
		`--path "udp": allowed`:                                                 "allreduce --path udp",
		"--rounds 0: allowed":                                                   "allreduce --rounds 0",
		"--mib 1: allowed: 16 to 65536":                                         "checkpoint --mib 1",
		"--clients 0, --time 10s: allowed":                                      "serve --data none --clients 0",
		"--rate -1: allowed: 0 to 1000000":                                      "serve --data none --rate -1",
	} {
		_, err := command(t, append([]string{"bench"}, strings.Fields(args)...)...)
		if err == nil || exitCode(t.Context(), err) != exitcode.Usage || !strings.Contains(err.Error(), want) {
			t.Errorf("bench %s: %v; want %q and exit code %d", args, err, want, exitcode.Usage)
		}
	}
}
