package numerics

import "testing"

func TestOfProgram(t *testing.T) {
	for want, classes := range map[string][]string{
		"cpu/amd64/avx2":          {"cpu/amd64/avx2/onednn-2.6.3/gcc-12.2-aa", "cpu/amd64/avx2/onednn-3.2.0/gcc-14.3-bb"},
		"cpu/amd64/amx":           {"cpu/amd64/amx/onednn-2.6.3/gcc-12.2-aa", "cpu/amd64/isa-1fef/onednn-3.2.0/gcc-14.3-aa"},
		"cpu/arm64/neon":          {"cpu/arm64/neon/onednn-2.6.3/gcc-12.2-aa"},
		"cuda/programs/any":       {"cuda/programs/gcc-12.2-aa", "cuda/programs/gcc-14.3-aa", "cuda/sm_75/aa/cublaslt-12", "cuda/sm_75"},
		"cuda/programs/arm64/any": {OnHost("cuda/programs/gcc-12.2-aa", "arm64"), OnHost("cuda/sm_75/aa", "arm64")},
		"cuda/sm_90":              {OnHost("cuda/sm_90/aa", "amd64")},
		"cuda/sm_90-arm64":        {OnHost("cuda/sm_90/aa", "arm64")},
		"cpu/unknown":             nil,
		"":                        nil,
	} {
		// Jobs store the result, so it must be its own result too.
		for _, class := range append(classes, want) {
			if got := OfProgram(class); got != want {
				t.Errorf("OfProgram(%q) is %q, want %q", class, got, want)
			}
		}
	}
}

// Coordinators of version 0.9 must keep an H100 and a GH200 apart too.
func TestHostCountsInEarlierVersions(t *testing.T) {
	for _, class := range []string{"cuda/sm_90/aa", "cuda/programs/gcc-12.2-aa"} {
		if onArm := OnHost(class, "arm64"); OfJob(onArm, true) == OfJob(class, true) {
			t.Errorf("a program would mix %s and %s", class, onArm)
		}
	}
}
