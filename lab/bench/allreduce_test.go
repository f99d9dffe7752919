package bench

import (
	"math"
	"os"
	"slices"
	"strings"
	"testing"
)

// TestMeasureAllreduce runs rings of this test's program. Members compare their sums with the
// truth.
func TestMeasureAllreduce(t *testing.T) {
	for path, o := range map[string]AllreduceOptions{
		pathTCP:  {Workers: []int{2}, MiB: []int{1}, Codecs: []string{"exact64"}},
		pathUnix: {Workers: []int{2}, MiB: []int{1}, Codecs: []string{"float32"}},
		// vectors of several buckets
		pathMemory: {Workers: []int{1, 3}, MiB: []int{5}, Codecs: CodecNames()},
		// more buckets than buffers, which are lent to the sockets
		pathClear: {Workers: []int{3}, MiB: []int{6}, Codecs: []string{"exact64"}},
	} {
		o.Path, o.Rounds, o.Member = path, 1, []string{os.Args[0], "member"}
		r, err := MeasureAllreduce(t.Context(), o)
		if err != nil {
			t.Fatal(err)
		}
		var text strings.Builder
		if err := r.Print(&text); err != nil {
			t.Error(err)
		}
		if want := len(o.Workers) * len(o.Codecs); len(r.Rows) != want {
			t.Fatalf("%d rows, want %d", len(r.Rows), want)
		}
		for _, row := range r.Rows {
			want := strings.Replace(path, pathClear, pathTCP, 1) // the transport is the same
			if row.Workers == 1 {
				want = "none"
			}
			if row.Path != want || !slices.Contains(o.Codecs, row.Codec) || row.Rounds != 1 || !strings.Contains(text.String(), row.Codec) {
				t.Errorf("row %+v: want path %s", row, want)
			}
			if !(row.Min > 0 && row.Min <= row.Median && row.Median <= row.Max && row.CPU >= 0) {
				t.Errorf("row %+v", row)
			}
		}
	}
}

// With the transport grpc, members of one machine share no memory, and others open no second
// connection.
func TestMeasureAllreduceInStreams(t *testing.T) {
	for path, want := range map[string]string{pathAuto: pathUnix, pathTCP: pathStream, pathMemory: "", pathClear: ""} {
		o := AllreduceOptions{
			Workers: []int{2}, MiB: []int{1}, Codecs: []string{"exact32"}, Rounds: 1,
			Path: path, RingTransport: "grpc", Member: []string{os.Args[0], "member"},
		}
		r, err := MeasureAllreduce(t.Context(), o)
		switch {
		case want == "":
			if err == nil || !strings.Contains(err.Error(), "--path "+path+" with --ring-transport grpc") {
				t.Errorf("--path %s: %v, expected a refusal", path, err)
			}
		case err != nil:
			t.Errorf("--path %s: %v", path, err)
		case r.Rows[0].Path != want:
			t.Errorf("--path %s: frames took the path %s, expected %s", path, r.Rows[0].Path, want)
		}
	}
}

func TestSumError(t *testing.T) {
	const n, size = 1000, 3
	x := make([]float32, n)
	for i := range x {
		for rank := range size {
			x[i] += vectorElement(rank, i)
		}
	}
	if worst := sumError(x, size); worst != 0 {
		t.Errorf("true sums are off by %v", worst)
	}
	x[n/2] += 0x1p-12
	if worst := sumError(x, size); worst != 0x1p-12 {
		t.Errorf("an element that is off by 2^-12 counts as %v", worst)
	}
	x[n-1] = float32(math.NaN())
	if worst := sumError(x, size); !math.IsInf(worst, 1) {
		t.Errorf("NaN counts as %v", worst)
	}
}
