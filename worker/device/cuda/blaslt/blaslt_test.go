//go:build cuda

package blaslt

import (
	"strings"
	"testing"
)

// TestDescribe describes products to every installed cuBLASLt, which needs no GPU. The library
// refuses unknown attributes and attributes with a wrong size. make test-cuda provides an emulated
// library.
func TestDescribe(t *testing.T) {
	for _, file := range files {
		t.Run(file, func(t *testing.T) {
			l, err := openLibrary(file)
			if err != nil {
				t.Skip(err)
			}
			if version, major := l.Version(), strings.TrimPrefix(file, "libcublasLt.so."); !strings.HasPrefix(version, major+".") {
				t.Errorf("version %s: want %s.x.y", version, major)
			}
			for i := range 16 {
				s := Shape{Rows: 24, Cols: 40, Inner: 56, StrideA: 64, StrideB: 64, StrideC: 43, TransA: i&1 != 0, TransB: i&2 != 0, BFloat16: i >= 4, Rounded: i >= 8, Bias: i >= 12}
				p, err := l.describeProduct(s)
				if err != nil {
					t.Errorf("%+v: %v", s, err)
					continue
				}
				p.Close()
			}
		})
	}
}

// TestStatus checks that errors name the library and its status.
func TestStatus(t *testing.T) {
	for _, file := range files {
		l, err := openLibrary(file)
		if err != nil {
			continue
		}
		if err := l.statusError("multiply", 15); err == nil || !strings.Contains(err.Error(), file) || !strings.Contains(err.Error(), "NOT_SUPPORTED") {
			t.Errorf("status 15 of %s is %v", file, err)
		}
	}
}

func TestTooLarge(t *testing.T) {
	for _, s := range []Shape{
		{Rows: 1 << 21, Cols: 1, Inner: 1, StrideA: 1 << 10, StrideB: 1, StrideC: 1},
		{Rows: 1, Cols: 1 << 21, Inner: 1, StrideA: 1, StrideB: 1 << 10, StrideC: 1, TransB: true},
		{Rows: 1 << 21, Cols: 1, Inner: 1, StrideA: 1, StrideB: 1, StrideC: 1 << 10},
	} {
		if p, err := new(Library).Plan(s); p != nil || err != nil {
			t.Errorf("%+v: a plan %v, error %v: want none", s, p, err)
		}
	}
	if n := (Shape{Rows: 3, Cols: 5, Inner: 7, StrideA: 8, StrideB: 16, StrideC: 6, TransA: true}).largestSpan(); n != 7*16 {
		t.Errorf("spans %d elements, want %d", n, 7*16)
	}
}

func TestSafeParts(t *testing.T) {
	for stages, size := range map[int]int{32: 8, 35: 64, 37: 256, 38: 768, 15: 64} {
		for terms := 1; terms < 30000; terms += 3 {
			for proposed := 1; proposed <= 132; proposed++ {
				parts := chooseSafeParts(terms, proposed, findStageSize(stages))
				if parts < 1 || parts > proposed || terms%parts != 0 && terms/parts%size == 0 {
					t.Fatalf("%d terms in stages of %d get %d parts instead of %d", terms, size, parts, proposed)
				}
			}
		}
	}
	if safe, unsafe := chooseSafeParts(20000, 8, 64), chooseSafeParts(8*2560+1, 8, 64); safe != 8 || unsafe != 7 {
		t.Errorf("%d and %d parts; want 8, and 7 where 8 meet the defect", safe, unsafe)
	}
}
