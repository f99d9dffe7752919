package bench

import (
	"context"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.uber.org/goleak"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/dataset/synth"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/worker/device/cpu"
	"github.com/ringleader-dev/ringleader/worker/device/timed"
)

func TestMain(m *testing.M) {
	// MeasureAllreduce and MeasureSchedule start this program as their measured processes.
	children := map[string]func() error{
		"member":      func() error { return RunMember(context.Background(), os.Stdin, os.Stdout) },
		"coordinator": func() error { return RunCoordinator(os.Stdin, os.Stdout) },
	}
	if len(os.Args) == 2 && children[os.Args[1]] != nil {
		if err := children[os.Args[1]](); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		os.Exit(0)
	}
	goleak.VerifyTestMain(m)
}

var testOpener = open.Opener{Stores: open.Stores{Getenv: func(string) string { return "" }}}

// checkReport checks what must hold for every report.
func checkReport(t *testing.T, r *StepReport) {
	t.Helper()
	var text strings.Builder
	if err := r.Print(&text); err != nil || !strings.Contains(text.String(), r.Digest) || !strings.Contains(text.String(), "outside of operators") {
		t.Errorf("printed %q, %v: want the report's digest and operators", text.String(), err)
	}
	for name, x := range map[string]float64{
		"step_s_min": r.StepMin, "cpu_s": r.CPU, "users_per_s": r.UsersPerS, "tokens_per_s": r.TokensPerS, "gflops": r.GFLOPs,
		"peak_rss_mib": r.PeakRSS, "matmul_s": r.MatMul, "matmul_gflops": r.MatMulGFLOPs, "tokens": float64(r.Tokens),
	} {
		if !(x > 0) || math.IsInf(x, 0) {
			t.Errorf("%s is %v", name, x)
		}
	}
	if r.StepMin > r.StepMedian || r.StepMedian > r.StepMax || r.Class == "" || r.Processor == "" || r.DType != "float32" {
		t.Errorf("report %+v", r)
	}
	share := r.Outside
	for _, c := range r.Breakdown {
		share += c.Share
	}
	if math.Abs(share-1) > 1e-9 {
		t.Errorf("shares add up to %v", share)
	}
}

// TestMeasureSteps compares one thread with two: the bits must be the same.
func TestMeasureSteps(t *testing.T) {
	measure := func(threads int) *StepReport {
		o := StepOptions{Common: Common{Threads: threads, Steps: 2, Opener: testOpener}, Preset: "tiny", DType: "float32", Device: "cpu", Users: 2, Shards: 3}
		r, err := MeasureSteps(t.Context(), o)
		if err != nil {
			t.Fatal(err)
		}
		checkReport(t, r)
		return r
	}
	one, two := measure(1), measure(2)
	if one.Digest != two.Digest || one.Threads != 1 || two.Threads != 2 {
		t.Errorf("digest %s on %d threads, %s on %d", one.Digest, one.Threads, two.Digest, two.Threads)
	}
	if one.Workload != "tiny" || one.Users != 6 || one.Shards != 3 || one.Negatives != 64 {
		t.Errorf("report %+v", one)
	}
}

func TestMeasureTraining(t *testing.T) {
	data := filepath.Join(t.TempDir(), "data")
	if _, err := synth.Write(data, synth.Options{Users: 120, Items: 80}); err != nil {
		t.Fatal(err)
	}
	measure := func(threads int) *StepReport {
		o := TrainOptions{Common: Common{Threads: threads, Steps: 2, Opener: testOpener}, Data: data, Preset: "tiny",
			Set: []string{"what.shards=3", "what.users_per_shard=5", "what.negatives.random=20"}}
		r, err := MeasureTraining(t.Context(), o)
		if err != nil {
			t.Fatal(err)
		}
		checkReport(t, r)
		return r
	}
	one, two := measure(1), measure(2)
	if one.Digest != two.Digest {
		t.Errorf("digest %s on one thread, %s on two", one.Digest, two.Digest)
	}
	if one.Workload != "synthetic" || one.Users != 15 || one.Shards != 3 || one.Negatives != 52 {
		t.Errorf("report %+v", one)
	}
	if in := one.Input; in == nil || in.Calls != 3 || !(in.CPU > 0) || !(in.Share < one.Outside+1) {
		t.Errorf("input %+v: want three draws", in)
	}
	for want, c := range map[string]struct {
		code         int
		data, preset string
		set          []string
	}{
		"what.shards is 0":            {exitcode.Usage, data, "tiny", []string{"what.shards=0"}},
		`what.model.preset is "huge"`: {exitcode.Usage, data, "huge", nil},
		"nowhere":                     {exitcode.Input, filepath.Join(data, "nowhere"), "tiny", nil},
	} {
		_, err := MeasureTraining(t.Context(), TrainOptions{Common: Common{Steps: 1, Opener: testOpener}, Data: c.data, Preset: c.preset, Set: c.set})
		if code := exitcode.Of(t.Context(), err); code != c.code || !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%+v: %v, exit code %d; want %q and %d", c, err, code, want, c.code)
		}
	}
}

func TestMeasureRankerTraining(t *testing.T) {
	data := filepath.Join(t.TempDir(), "data")
	if _, err := synth.Write(data, synth.Options{Users: 120, Items: 80, Requests: 6}); err != nil {
		t.Fatal(err)
	}
	o := TrainOptions{Common: Common{Threads: 1, Steps: 2, Opener: testOpener}, Data: data, Task: "rank",
		Set: []string{"what.shards=3", "what.users_per_shard=5", "what.ranker.past=2"}}
	r, err := MeasureTraining(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	checkReport(t, r)
	if r.Users != 15 || r.Impressions < 15 || r.Tokens == 0 || r.Tokens > 30 {
		t.Errorf("report %+v: want 15 requests with up to 2 past actions each", r)
	}
}

// TestPeer compares the sizes, the count of operations and the first loss with those of
// scripts/bench/step.py.
func TestPeer(t *testing.T) {
	inner, err := cpu.Open(cpu.Options{Lanes: 2})
	if err != nil {
		t.Fatal(err)
	}
	dev := timed.Wrap(inner)
	what, err := peerWhat()
	if err != nil {
		t.Fatal(err)
	}
	const users = 2
	what.Shards = users
	w, err := openPeer(dev, what, users)
	if err != nil {
		t.Fatal(err)
	}
	const d, ff, m, layers, in, negatives = 256, 1024, 255, 4, 300, 4096
	const forward = layers*(2*(4*d*d+2*d*ff)+4*m*d) + 2*in*d + 2*2*d*ff
	if got, want := w.countFlops(w.sizeOf(ringleader.Step(0))), float64(users*m*(3*forward+2*2*negatives*d)); got != want {
		t.Errorf("%v operations, want %v", got, want)
	}
	if n := w.model.Size(); n != 3827457 {
		t.Errorf("%d parameters, want 3827457", n)
	}
	if err := w.engine.InitialiseState(); err != nil {
		t.Fatal(err)
	}
	result, err := w.engine.Step(t.Context(), w.group, w.work)
	if err != nil {
		t.Fatal(err)
	}
	// An untrained model ranks the positive like any of the negatives. Its scores have the variance
	// 1/(d tau^2).
	loss, guess := result.Loss()/users, math.Log(1+negatives*math.Exp(1/(2*d*.07*.07)))
	if result.Tokens() != users*m || math.Abs(loss-guess) > .1 {
		t.Errorf("%d tokens, loss %v: want %d, and about %v", result.Tokens(), loss, users*m, guess)
	}
	w.close()
	if err := dev.Close(); err != nil {
		t.Error(err)
	}
}
