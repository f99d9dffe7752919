//go:build cuda

package planted

import (
	"fmt"
	"math"
	"strings"
	"testing"
)

// resultsOf runs instructions whose result is in %d if they name it, and otherwise in %r0.
func resultsOf(t *testing.T, body string) [ptxThreads]uint64 {
	t.Helper()
	if !strings.Contains(body, "%d,") {
		body += "cvt.u64.u32 %d, %r0;"
	}
	results, err := runPTX(t, kernelWith(body))
	if err != nil {
		t.Fatalf("%s: %v", body, err)
	}
	return results
}

// TestPTXEdgeCases has the cases in which the PTX ISA differs from C++, or is easily misread.
func TestPTXEdgeCases(t *testing.T) {
	const truth = "selp.u32 %r0, 1, 0, %p;"
	for body, want := range map[string]uint64{
		"shl.b32 %r0, 1, 32;":          0,
		"shr.u32 %r0, -1, 40;":         0,
		"shr.s32 %r0, -512, 40;":       0xFFFFFFFF,
		"div.s32 %r0, -7, 2;":          0xFFFFFFFD,
		"rem.s32 %r0, -7, 2;":          0xFFFFFFFF,
		"mul.wide.s32 %d, -1, 2;":      math.MaxUint64 - 1,
		"mul.wide.u32 %d, -1, 2;":      0x1FFFFFFFE,
		"bfi.b32 %r0, 0xAB, 1, 28, 8;": 0xB0000001,
		"bfind.shiftamt.u32 %r0, 0;":   0xFFFFFFFF,
		"bfind.shiftamt.u32 %r0, 5;":   29,
		"brev.b32 %r0, 3;":             0xC0000000,
		"popc.b32 %r0, -2;":            31,
		"mov.b64 %d, {1, 2};":          2<<32 | 1,
		"cvt.s64.s32 %d, 0x80000000;":  0xFFFFFFFF80000000,

		"max.f32 %r0, 0f00000000, 0f80000000;":                0,
		"max.f32 %r0, 0f3F800000, 0f7FC00000;":                0x3F800000,
		"fma.rn.f32 %r0, 0f3F800001, 0f3F800001, 0fBF800002;": 0x28800000, // 2^-46
		"ex2.approx.ftz.f32 %r0, 0fC3020000;":                 0,          // 2^-130
		"rcp.approx.ftz.f32 %r0, 0f807FFFFF;":                 0xFF800000,
		"cvt.rn.bf16x2.f32 %r0, 0f3F808000, 0f3F818000;":      0x3F803F82, // two ties
		"cvt.rni.s64.f64 %d, 0d4004000000000000;":             2,          // 2.5
		"cvt.rni.s64.f64 %d, 0d7FF0000000000000;":             math.MaxInt64,
		"cvt.rni.s64.f64 %d, 0d7FF8000000000000;":             1 << 63,
		"setp.ne.f32 %p, 0f7FC00000, 0f00000000;" + truth:     0,
		"setp.leu.f32 %p, 0f7FC00000, 0f00000000;" + truth:    1,

		"st.shared.u16 [%own], 0x8000; ld.shared.s16 %d, [%own];": 0xFFFFFFFFFFFF8000,
	} {
		if got := resultsOf(t, body)[0]; got != want {
			t.Errorf("%s gives %#x, want %#x", body, got, want)
		}
	}
}

func TestPTXExchanges(t *testing.T) {
	const first35 = "setp.lt.u32 %p, %thread, 35;"
	for body, want := range map[string]func(thread int) int{
		"shfl.sync.bfly.b32 %r0|%p, %thread, 5, 31, -1;":     func(n int) int { return n ^ 5 },
		"shfl.sync.idx.b32 %r0|%p, %thread, 11, 0x181F, -1;": func(n int) int { return n/8*8 + 3 },
		first35 + "vote.sync.ballot.b32 %r0, %p, -1;":        func(n int) int { return []int{0xFFFFFFFF, 7}[n/32] },
		first35 + "bar.red.popc.u32 %r0, 0, %p;":             func(int) int { return 35 },

		"st.shared.u32 [%own], %thread; bar.warp.sync -1; xor.b32 %r1, %own, 4; ld.shared.u32 %r0, [%r1];": func(n int) int { return n ^ 1 },
	} {
		for thread, got := range resultsOf(t, body) {
			if got != uint64(want(thread)) {
				t.Fatalf("%s gives thread %d %#x, want %#x", body, thread, got, want(thread))
			}
		}
	}
}

// TestPTXApproximations checks that these instructions are inexact, but within the ISA's bounds.
func TestPTXApproximations(t *testing.T) {
	for _, c := range []struct {
		name  string
		exact func(float64) float64
		bound float64 // relative
	}{
		{"ex2.approx.ftz", math.Exp2, 0x1p-22},
		{"lg2.approx", math.Log2, 0x1p-22},
		{"rcp.approx.ftz", func(x float64) float64 { return 1 / x }, 0x1p-23},
		{"rsqrt.approx", func(x float64) float64 { return 1 / math.Sqrt(x) }, math.Exp2(-22.9)},
	} {
		const two, step = 0x40000000, 500_009
		inexact := false
		for thread, bits := range resultsOf(t, fmt.Sprintf("mad.lo.u32 %%r0, %%thread, %d, %d; %s.f32 %%r0, %%r0;", step, two, c.name)) {
			x := math.Float32frombits(uint32(two + step*thread))
			got, want := math.Float32frombits(uint32(bits)), c.exact(float64(x))
			inexact = inexact || got != float32(want)
			if !(math.Abs(float64(got)/want-1) <= c.bound) {
				t.Errorf("%s of %v is %v, want %v", c.name, x, got, want)
			}
		}
		if !inexact {
			t.Errorf("%s is always correctly rounded", c.name)
		}
	}
}
