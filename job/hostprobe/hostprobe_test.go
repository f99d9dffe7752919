package hostprobe

import (
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/job"
)

const xeon = `{"cpu": "Xeon", "libraries": "NumPy 2", "hashes": {"log": "1", "exp": "2"}, "native_jit": "1"}`

func TestNotes(t *testing.T) {
	for other, expected := range map[string]string{
		xeon:                                 "",
		"":                                   "",
		`{"hashes": {"log": "9"}, "cpu": 3}`: "",
		`{"cpu": "EPYC", "hashes": {"log": "1", "sin": "3"}}`:                         "",
		`{"cpu": "EPYC", "libraries": "NumPy 2", "hashes": {"log": "9", "exp": "2"}}`: "of log differ between this CPU (Xeon) and the one there (EPYC)",
		`{"cpu": "Xeon", "libraries": "NumPy 1", "hashes": {"exp": "9"}}`:             "(Xeon, with NumPy 1)",
		`{"cpu": "Xeon", "libraries": "NumPy 2", "hashes": {"exp": "9"}}`:             "environment variables",
		`{"native_jit": "not 1"}`: "TORCH_DISABLE_NATIVE_JIT is 1 on this worker, and not 1 there",
	} {
		got := strings.Join(ListNotes(xeon, other, "there", ""), "\n")
		if !strings.Contains(got, expected) || expected == "" && got != "" {
			t.Errorf("beside %s: %q; expected %q", other, got, expected)
		}
	}
}

func TestCommonOperationsAreNamedFirst(t *testing.T) {
	const here = `{"hashes": {"numpy.arccos(float32)": "1", "numpy.log": "1", "torch.randn": "1"}}`
	got := Compare(here, strings.ReplaceAll(here, `"1"`, `"2"`), "there")
	if expected := "of numpy.log, torch.randn, numpy.arccos(float32) differ"; !strings.Contains(got, expected) {
		t.Errorf("%q lacks %q", got, expected)
	}
}

func TestOnlyComputedValuesAreBlamedOnTheCPU(t *testing.T) {
	describe := func(digest, sample, source string) job.What {
		return job.What{DataDigest: digest, Program: job.Program{DataSample: sample, Source: source}}
	}
	for other, expected := range map[job.What]bool{
		describe("a", "64:1 256:2", "code"): false,
		describe("b", "64:1", "code"):       true,
		describe("a", "64:2", "code"):       true,
		describe("b", "64:2", "edited"):     false,
	} {
		if got := MayExplain(describe("a", "64:1", "code"), other); got != expected {
			t.Errorf("%s, %+v: %t", other.DataDigest, other.Program, got)
		}
	}
}

func TestLibcIsNamedOnlyIfResultsDiffer(t *testing.T) {
	const here = `{"cpu": "Xeon", "libraries": "NumPy 2", "libc": "glibc 2.36", "hashes": {"log": "1", "tan": "3"}}`
	newer := strings.Replace(here, "2.36", "2.41", 1)
	for _, alike := range []string{newer, xeon} {
		if got := Compare(here, alike, "there") + Compare(alike, here, "there"); got != "" {
			t.Errorf("beside %s: %s", alike, got)
		}
	}
	different := strings.Replace(newer, `"3"`, `"4"`, 1)
	got := Blame(here, different) + strings.Join(ListNotes(here, different, "there", job.HostPortable), "\n")
	for _, expected := range []string{"The C library is", "of tan differ", "(Xeon, glibc 2.36)", "(Xeon, glibc 2.41)", "same version of glibc"} {
		if !strings.Contains(got, expected) {
			t.Errorf("%q lacks %q", got, expected)
		}
	}
}
