//go:build cuda

package planted

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"gorgonia.org/cu"
)

func TestInvalidPTX(t *testing.T) {
	checkRejected(t, cu.InvalidPtx, map[string]string{
		"ret; wgmma.fence.sync.aligned;":   `line 9: unknown instruction "wgmma.fence.sync.aligned"`,
		"add.sat.s32 %r0, 1, 2;":           `unknown instruction "add.sat.s32"`,
		"ld.shared::cluster.u32 %r0, [0];": `unknown instruction "ld.shared::cluster.u32"`,
		"atom.global.add.f32 %r0, [0], 0;": `unknown instruction "atom.global.add.f32"`,
		"add.s32 %r0, 1;":                  `operands "r,v" of add.s32: want "r,v,v"`,
		"mov.u32 %tid.x, 1;":               `operands "v,v" of mov.u32`,
		"mov.u32 %r4, 1;":                  `operand "%r4" is not declared`,
		"mov.u32 %r0, %clock;":             `operand "%clock" is not declared`,
		"mov.f32 %r0, 1.5;":                `number "1.5"`,
		"bra nowhere;":                     `label "nowhere" is not defined`,
		"A: A:":                            `label "A" is defined twice`,
		".shared .align 0 .b8 x[4];":       "alignment 0: want 1 to 128",
		"{":                                "the text ends",
	})
}

// randomKernel returns the words of a kernel with guards, branches and scopes, and its results.
func randomKernel(rng *rand.Rand) (words []string, want [ptxThreads]uint64) {
	var body string
	for step := range 1 + rng.IntN(12) {
		bound, n := rng.IntN(ptxThreads+1), int64(rng.Uint64())>>rng.IntN(64)
		update := fmt.Sprintf("mad.lo.s64 %%d , %%d , 3 , "+[]string{"%d", "%#x", "%#o"}[rng.IntN(3)]+" ; ", n)
		body += fmt.Sprintf("setp.lt.u32 %%p , %%thread , %d ; ", bound) + []string{
			"@ %p " + update,
			fmt.Sprintf("@ ! %%p bra $L%d ; %s $L%[1]d : ", step, update),
			"{ .reg .pred %p ; mov.pred %p , 0 ; } @ %p " + update,
		}[rng.IntN(3)]
		for thread := range bound {
			want[thread] = 3*want[thread] + uint64(n)
		}
	}
	return strings.Fields(strings.TrimPrefix(kernelWith(body), ".version")), want
}

// TestRandomPTX checks that a kernel means the same in any layout and any base of its numbers.
func TestRandomPTX(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for range 300 {
		words, want := randomKernel(rng)
		text := ".version "
		for _, word := range words {
			text += word + []string{" ", "\t", "\n", "\r\n ", "// ret; }\n"}[rng.IntN(5)]
		}
		if got, err := runPTX(t, text); err != nil || got != want {
			t.Fatalf("results %x, error %v, want %x:\n%s", got, err, want, text)
		}
	}
}

// TestDamagedPTX checks that damaged text either loads, or is rejected with one message and a line.
func TestDamagedPTX(t *testing.T) {
	const modules = 3000
	g, rng, rejected := openContext(t, "kernels=ptx"), rand.New(rand.NewPCG(3, 4)), 0
	defer g.close()
	report := reportOf(t, func() {
		for range modules {
			words, _ := randomKernel(rng)
			switch at := rng.IntN(len(words)); rng.IntN(5) {
			case 0:
				words = words[:at]
			case 1:
				words = slices.Delete(words, at, at+1)
			case 2:
				words = slices.Insert(words, at, slices.Repeat(words[at:at+1], 20)...)
			case 3:
				words[at] = words[rng.IntN(len(words))]
			case 4:
				words[at] += string([]byte{byte(1 + rng.IntN(255))})
			}
			if module, err := cu.LoadData(".version " + strings.Join(words, " ")); err == cu.InvalidPtx {
				rejected++
			} else {
				must(t, err)
				must(t, module.Unload())
			}
		}
	})
	if messages := strings.Count(report, "load PTX: line "); messages != rejected || rejected < modules*9/10 {
		t.Errorf("%d messages for %d rejected modules of %d: want one each, and nearly all rejected", messages, rejected, modules)
	}
}
