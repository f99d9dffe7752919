//go:build cuda

package blaslt

// #include "plan.h"
import "C"

// NVIDIA's issue 6580689, from the release notes of CUDA 13.4: algorithm 66 returns a wrong result
// if it splits a sum of K terms into S parts, S does not divide K, and K/S rounded down is a
// multiple of its stage size. The gradient of a weight sums over a shard's tokens, so every K
// occurs. As the notes recommend, Plan then gives the algorithm another number of parts.
//
// Padding the tokens to a multiple of 64 would leave out the other long sums, such as those over
// negatives, and would still fail with more parts than the stage has terms.
const (
	defectiveAlgorithm = 66
	firstDefective     = 120603 // as cublasLtGetVersion writes it
	firstRepaired      = 130800
)

// AvoidSplitDefect makes all later plans avoid the defect, if this version has it on GPUs of a
// major compute capability. It tells whether it has, in which case some products have other bits.
func (l *Library) AvoidSplitDefect(major int) bool {
	version := int(C.lt_version(l.calls))
	l.hasSplitDefect = major >= 9 && major <= 11 && version >= firstDefective && version < firstRepaired
	return l.hasSplitDefect
}

// split is how an algorithm with the defect was proposed. It is zero for other algorithms.
type split struct{ parts, stageSize int }

func (p *Plan) findSplit() split {
	if !p.library.hasSplitDefect {
		return split{}
	}
	var attributes [C.LT_ATTRIBUTES]C.uint32_t
	C.lt_algorithm_attributes(p.c, &attributes[0])
	if attributes[C.LT_ALGO_ID] != defectiveAlgorithm {
		return split{}
	}
	return split{int(int32(attributes[C.LT_ALGO_PARTS])), findStageSize(int(attributes[C.LT_ALGO_STAGES]))}
}

// avoidSplitDefect lowers the proposed number of parts until it is safe for the plan's present
// shape. Fewer parts need less workspace.
func (p *Plan) avoidSplitDefect() error {
	if p.split.parts <= 1 {
		return nil
	}
	parts := chooseSafeParts(p.shape.Inner, p.split.parts, p.split.stageSize)
	return p.library.statusError("set the parts of a sum", C.lt_set_parts(p.c, C.int32_t(parts)))
}

// chooseSafeParts returns the largest safe number of parts up to the proposed one.
func chooseSafeParts(terms, proposed, stageSize int) int {
	parts := proposed
	for parts > 1 && terms%parts != 0 && terms/parts%stageSize == 0 {
		parts--
	}
	return parts
}

// findStageSize returns the terms in a stage, for a value of cublasLtMatmulStages_t. For other
// values than the automatic ones, it returns 8, which divides every stage size.
func findStageSize(stages int) int {
	if stages < C.LT_STAGES_8_AUTO || stages > C.LT_STAGES_256_AUTO {
		return 8
	}
	return 8 << (stages - C.LT_STAGES_8_AUTO)
}
