package e2e

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// listRingPaths returns the distinct paths on which the workers of a local run have sent frames.
func listRingPaths(t *testing.T, dir string) (paths []string, logs string) {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, "logs", "worker*"))
	noError(t, err)
	for _, file := range files {
		text, err := os.ReadFile(file)
		noError(t, err)
		logs += string(text)
	}
	for _, found := range regexp.MustCompile(`msg=sent .* path=(\w+)`).FindAllStringSubmatch(logs, -1) {
		paths = append(paths, found[1])
	}
	slices.Sort(paths)
	return slices.Compact(paths), logs
}

// TestRingOverGRPC trains with all gradients in gRPC streams. Four workers of one machine would
// otherwise sum in shared memory. The workers of a run with faults use TCP, as between machines.
func TestRingOverGRPC(t *testing.T) {
	t.Parallel()
	job := writeJob(t, 12)
	_, alone := runLocal(t, job)
	for path, flags := range map[string][]string{
		"unix":   {"--workers", "4"},
		"stream": {"--workers", "3", "--fault", "kill:worker:1@6"},
	} {
		dir, r := runLocal(t, job, append(flags, "--ring-transport", "grpc")...)
		if r.StateDigest != alone.StateDigest {
			t.Errorf("%v: digest %s, expected %s", flags, r.StateDigest, alone.StateDigest)
		}
		paths, logs := listRingPaths(t, dir)
		if !slices.Equal(paths, []string{path}) || strings.Contains(logs, "summed in one pass") {
			t.Errorf("%v: frames took the paths %v, expected only %s:\n%s", flags, paths, path, logs)
		}
		if strings.Contains(logs, "no bulk connection opens") {
			t.Errorf("%v: a worker warns of the transport that the user chose", flags)
		}
		for _, g := range r.Generations {
			if len(g.Members) > 1 && !strings.Contains(g.Reason, "--ring-transport grpc") {
				t.Errorf("%v: generation %d has the reason %q", flags, g.Number, g.Reason)
			}
		}
	}
}

// TestGRPCRingIsShown also checks that grpc overrides --ring-encryption off.
func TestGRPCRingIsShown(t *testing.T) {
	t.Parallel()
	d := startCoordinator(t, "--ring-transport", "grpc", "--ring-encryption", "off")
	d.startWorker("w0", "cpu")
	d.startWorker("w1", "cpu")
	_, shown := d.trainJob(writeJob(t, 2), "how.workers.min=2")
	if !strings.Contains(shown, "--ring-transport grpc") || strings.Contains(shown, "not encrypted") {
		t.Errorf("job show:\n%s", shown)
	}
	for command, fields := range map[string][]string{
		"job list --json":    {`"ring_transport": "grpc"`},
		"worker list --json": {`"ring_transport": "grpc"`, `"ring_encryption": "on"`},
	} {
		out := mustRun(t, append(strings.Fields(command), d.flags...)...)
		for _, field := range fields {
			if !strings.Contains(out, field) {
				t.Errorf("%s lacks %s:\n%s", command, field, out)
			}
		}
	}
}

func TestUnknownRingTransport(t *testing.T) {
	t.Parallel()
	for _, command := range [][]string{
		{"coordinator", "--data-dir", t.TempDir(), "--token-file", writeToken(t)},
		{"local", "job.yaml", "--dir", t.TempDir()},
		{"demo", "--dir", t.TempDir()},
		{"bench", "allreduce"},
	} {
		_, stderr, err := runProgram(t, append(command, "--ring-transport", "tcp")...)
		if err == nil || !strings.Contains(stderr, `--ring-transport "tcp": allowed: auto, grpc`) {
			t.Errorf("%s: %v\n%s", command[0], err, stderr)
		}
	}
}
