package program

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/program/internal/pyproc"
)

// NumPy, PyTorch and JAX choose their code by the CPU, which changes the last bits of a program's
// data and first weights. This file turns what.program.host into the variables that fix the choice.
// The weights of runs depend on these values, so different ones need a new value of that field.

// instructionSet has each library's name for a value of what.isa.
type instructionSet struct{ aten, mkl, oneDNN, openBLAS, xla string }

// MKL, oneDNN and XLA take these names as ceilings. ATen and OpenBLAS use the instructions even if
// the CPU lacks them.
var instructionSets = map[string]instructionSet{
	"avx2":        {"avx2", "AVX2", "AVX2", "Haswell", "AVX2"},
	"avx512":      {"avx512", "AVX512", "AVX512_CORE", "SkylakeX", "AVX512"},
	"avx512_bf16": {"avx512", "AVX512_E3", "AVX512_CORE_BF16", "SkylakeX", "AVX512_BF16"},
	"amx":         {"avx512", "AVX512_E4", "AVX512_CORE_AMX", "SkylakeX", "AMX"},
}

// The features that NumPy may use with AVX2, and those that AVX-512 adds, in all of its versions.
var (
	numPyAVX2   = strings.Fields("SSE SSE2 SSE3 SSSE3 SSE41 POPCNT SSE42 AVX F16C FMA3 AVX2 X86_V2 X86_V3")
	numPyAVX512 = strings.Fields("AVX512F AVX512CD AVX512_SKX X86_V4")
)

// numPyVariables select NumPy's features. It refuses to have both.
var numPyVariables = []string{"NPY_DISABLE_CPU_FEATURES", "NPY_ENABLE_CPU_FEATURES"}

// processor is the CPU as the job's interpreter sees it, which may run in an emulator.
type processor struct {
	Features   []string `json:"features"`   // by NumPy's names
	Dispatched []string `json:"dispatched"` // those for which NumPy has optional code
	LimitsJAX  bool     `json:"limits_jax"` // JAX is installed, and has a flag for the instructions
}

func (p processor) hasFeature(name string) bool { return slices.Contains(p.Features, name) }

// librarySetting is one choice of a library.
type librarySetting struct {
	names []string // the variables that make this choice; the first one gets the value
	value string   // empty: the library's default
}

// arithmetic is what a job changes in its interpreters' environment. The zero value is no change.
type arithmetic struct {
	settings []librarySetting
	xlaFlag  string
}

// findISA returns the instruction set to which a job limits its program, or "".
func findISA(w *job.What) string {
	switch w.Program.Host {
	case job.HostPortable:
		return "avx2"
	case job.HostISA:
		return w.ISA
	}
	return ""
}

// findArithmetic returns the arithmetic of a job on this machine. If the job limits it, that takes
// an interpreter of its own, because libraries may be imported before any of our code runs.
func findArithmetic(ctx context.Context, o Options) (arithmetic, error) {
	what := o.What
	if findISA(&what) == "" {
		return arithmetic{}, nil
	}
	o.describesProcessor = true
	o.Debug = nil
	process, err := startPython(&o)
	if err != nil {
		return arithmetic{}, err
	}
	var cpu processor
	if err := callOnce(ctx, process, pyproc.ProcessorRequest{}, &cpu, o.openTimeout()); err != nil {
		return arithmetic{}, fmt.Errorf("what.program.host: ask NumPy for the CPU's features: %w", err)
	}
	return chooseArithmetic(&what, cpu), nil
}

// chooseArithmetic returns the arithmetic of a job that limits it.
func chooseArithmetic(w *job.What, cpu processor) (a arithmetic) {
	if !cpu.hasFeature("AVX2") || !cpu.hasFeature("FMA3") {
		return a
	}
	set := instructionSets["avx2"]
	allowed := numPyAVX2
	if isa := findISA(w); isa != "avx2" && cpu.hasFeature("AVX512_SKX") {
		set = instructionSets[isa]
		allowed = slices.Concat(numPyAVX2, numPyAVX512)
	}
	disabled := slices.DeleteFunc(slices.Clone(cpu.Dispatched), func(name string) bool { return slices.Contains(allowed, name) })
	mklBranch := ""
	if w.Program.Host == job.HostPortable {
		mklBranch = "COMPATIBLE" // on any other branch, MKL also looks at the CPU's vendor
	}
	a.settings = []librarySetting{
		{numPyVariables, strings.Join(disabled, " ")},
		{[]string{"OPENBLAS_CORETYPE"}, set.openBLAS},
		{[]string{"ATEN_CPU_CAPABILITY"}, set.aten},
		{[]string{"MKL_ENABLE_INSTRUCTIONS"}, set.mkl},
		{[]string{"MKL_CBWR"}, mklBranch},
		{[]string{"ONEDNN_MAX_CPU_ISA", "DNNL_MAX_CPU_ISA"}, set.oneDNN},
	}
	// The job's own variables come later in the environment, but may use a setting's other name.
	own := w.Program.Env.Entries()
	for i, s := range a.settings {
		if len(dropVariables(own, s.names)) < len(own) {
			a.settings[i].value = ""
		}
	}
	if cpu.LimitsJAX {
		a.xlaFlag = "--xla_cpu_max_isa=" + set.xla
	}
	return a
}

// applyTo returns an environment in which the job's settings replace those of the machine.
func (a arithmetic) applyTo(entries []string) []string {
	for _, s := range a.settings {
		entries = dropVariables(entries, s.names)
		if s.value != "" {
			entries = append(entries, s.names[0]+"="+s.value)
		}
	}
	if a.xlaFlag == "" {
		return entries
	}
	others := ""
	for _, entry := range entries {
		if flags, found := strings.CutPrefix(entry, "XLA_FLAGS="); found {
			others = " " + flags
		}
	}
	// XLA reads no flag after a word without a dash, so this one comes first.
	return append(entries, "XLA_FLAGS="+a.xlaFlag+others)
}

// dropVariables returns a copy of an environment without some variables.
func dropVariables(entries, names []string) []string {
	return slices.DeleteFunc(slices.Clone(entries), func(entry string) bool {
		name, _, _ := strings.Cut(entry, "=")
		return slices.Contains(names, name)
	})
}
