package program

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
	"github.com/ringleader-dev/ringleader/internal/testkit/strictdevice"
	"github.com/ringleader-dev/ringleader/job"
)

func TestISAIsACeiling(t *testing.T) {
	w := &job.What{ISA: "amx", Program: job.Program{Host: job.HostISA}}
	own := []string{"ATEN_CPU_CAPABILITY=default"}
	for features, expected := range map[string]string{"NEON ASIMD": "default", "SSE42 AVX": "default", "AVX2 FMA3": "avx2", "AVX2 FMA3 AVX512_SKX": "avx512"} {
		got := chooseArithmetic(w, processor{Features: strings.Fields(features)}).applyTo(own)
		if !slices.Contains(got, "ATEN_CPU_CAPABILITY="+expected) || expected == "default" && !slices.Equal(got, own) {
			t.Errorf("a CPU with %s gets %q", features, got)
		}
	}
}

func TestHostOverridesTheWorkerButNotTheJob(t *testing.T) {
	slowtest.Mark(t)
	python := pythontest.NumPy(t)
	otherCPU := pythontest.OtherCPU(t, python)
	const onlyBaseline = "NPY_ENABLE_CPU_FEATURES=X86_V2"
	digestOf := func(host string, ofJob job.Variables, ofWorker ...string) string {
		o := optionsFor(python, pythontest.LogarithmProgram)
		o.What.ISA = "avx2"
		o.What.Program.Host = host
		o.What.Program.Env = ofJob
		o.Environment = append(o.Environment, ofWorker...)
		return open(t, o).Fingerprint
	}
	portable := digestOf(job.HostPortable, "")
	narrow := digestOf("", "", otherCPU...)
	if narrow == portable {
		t.Fatal("the data does not depend on the CPU")
	}
	for name, c := range map[string]struct{ got, expected string }{
		"portable":                  {digestOf(job.HostPortable, "", otherCPU...), portable},
		"isa":                       {digestOf(job.HostISA, "", onlyBaseline), portable},
		"the job disables features": {digestOf(job.HostPortable, job.Variables(otherCPU[0]), onlyBaseline), narrow},
		"the job enables features":  {digestOf(job.HostPortable, onlyBaseline, otherCPU...), narrow},
	} {
		if c.got != c.expected {
			t.Errorf("%s: data digest %s; expected %s", name, c.got, c.expected)
		}
	}
}

func TestOldPythonIsNamed(t *testing.T) {
	site := t.TempDir()
	noError(t, os.WriteFile(filepath.Join(site, "sitecustomize.py"), []byte("import sys; sys.version_info = 3, 9"), 0o644))
	o := optionsFor(pythontest.NumPy(t), regression)
	o.Environment = append(o.Environment, "PYTHONPATH="+site)
	_, ofLoader := Open(t.Context(), o)
	driver, err := StartDriver(t.Context(), DriverOptions{
		Program: o.What.Program, Python: o.Python, Environment: o.Environment, Input: os.Stdin, Output: os.Stderr, Errors: os.Stderr,
	})
	noError(t, err)
	defer driver.Close()
	_, ofDriver := driver.Derive()
	for _, err := range []error{ofLoader, ofDriver} {
		if err == nil || !strings.Contains(err.Error(), "expected 3.10 or newer") {
			t.Errorf("error %v", err)
		}
	}
}

func TestProgramAsksAboutItsGPUWhileItLoads(t *testing.T) {
	slowtest.Mark(t)
	device := strictdevice.Open(t)
	o := optionsFor(device.Python, `
import torch
from torch.cuda import get_device_properties

assert torch.cuda.is_available() and torch.cuda.get_device_capability() == (8, 0)

def dataset(config):
    assert torch.cuda.get_device_name(torch.cuda.current_device()) == "strict device"
    return torch.ones(16, 2)

def model(config):
    assert get_device_properties("cuda").total_memory == 16 << 30
    return torch.nn.Linear(2, 1)

@torch.autocast("cuda", dtype=torch.bfloat16)
def loss(model, batch):
    scores = model(batch)
    assert scores.is_cuda and scores.dtype == torch.bfloat16 and get_device_properties(0).major == 8
    return scores.float().square().sum()
`)
	o.Device = "cuda"
	o.Environment = slices.Concat(device.Environment, os.Environ(), device.Environment)
	if probe := open(t, o).HostProbe; strings.Count(probe, `"torch.`) != 7 {
		t.Errorf("the probe lacks operations of PyTorch: %s", probe)
	}
}
