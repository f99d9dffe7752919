// Package hostprobe compares the arithmetic of the CPUs and C libraries with which programs prepare
// their data and their first weights.
//
// A probe travels as text beside its job, because it must not decide whether two jobs are equal.
// A missing or unreadable probe differs from no other.
package hostprobe

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/internal/objection"
	"github.com/ringleader-dev/ringleader/internal/printable"
	"github.com/ringleader-dev/ringleader/job"
)

// MaxText is the largest size of an encoded probe, in bytes.
const MaxText = 4096

// ManifestKey is the entry of a manifest's libraries that has the probe of the worker that wrote
// it. Earlier versions would take a new field of the manifest for damage.
const ManifestKey = "host"

// probe is the JSON that checks/host.py writes.
type probe struct {
	CPU       string            `json:"cpu"`
	Libraries string            `json:"libraries"`  // with their versions
	Hashes    map[string]string `json:"hashes"`     // of each operation's result
	NativeJIT string            `json:"native_jit"` // TORCH_DISABLE_NATIVE_JIT; empty without a GPU
	Libc      string            `json:"libc"`       // as in "glibc 2.36"; empty: unknown
}

func decodeBoth(here, there string) (a, b probe, ok bool) {
	ok = json.Unmarshal([]byte(here), &a) == nil && json.Unmarshal([]byte(there), &b) == nil
	return a, b, ok
}

func haveDifferentLibcs(a, b probe) bool { return a.Libc != "" && b.Libc != "" && a.Libc != b.Libc }

// putCommonFirst moves the probe's survey of elementary functions, whose names end with a type as
// in "numpy.arccos(float32)", behind the operations that programs use most.
func putCommonFirst(operations []string) []string {
	var common, surveyed []string
	for _, name := range operations {
		if strings.HasSuffix(name, ")") {
			surveyed = append(surveyed, name)
		} else {
			common = append(common, name)
		}
	}
	return slices.Concat(common, surveyed)
}

// Compare names the operations whose results differ between two probes, and both CPUs. It returns
// "" if there are none. where describes the second probe, as in "where the job was opened".
func Compare(here, there, where string) string {
	a, b, ok := decodeBoth(here, there)
	operations := slices.DeleteFunc(slices.Sorted(maps.Keys(a.Hashes)), func(name string) bool {
		return b.Hashes[name] == "" || b.Hashes[name] == a.Hashes[name]
	})
	if !ok || len(operations) == 0 {
		return ""
	}
	// A note in a job's history has a limited length.
	const named = 5
	operations = putCommonFirst(operations)
	list := strings.Join(operations[:min(named, len(operations))], ", ")
	if more := len(operations) - named; more > 0 {
		list += fmt.Sprintf(" and %d more", more)
	}
	if haveDifferentLibcs(a, b) {
		a.CPU += ", " + a.Libc
		b.CPU += ", " + b.Libc
	}
	switch {
	case a.Libraries != b.Libraries:
		a.CPU += ", with " + a.Libraries
		b.CPU += ", with " + b.Libraries
	case a.CPU == b.CPU:
		b.CPU += ", with different features or environment variables"
	}
	return printable.Escape(fmt.Sprintf("the results of %s differ between this CPU (%s) and the one %s (%s)", list, a.CPU, where, b.CPU))
}

// ListNotes returns warnings for a job that continues although two probes differ. host is its
// what.program.host, and the other arguments are those of Compare.
func ListNotes(here, there, where, host string) (notes []string) {
	for _, o := range listObjections(here, there, where, host) {
		notes = append(notes, o.Reason+"; "+o.Remedy)
	}
	return notes
}

// Check objects if a machine would compute a job differently than the one that has trained its
// state, unless the job allows that. The other arguments are those of Compare.
func Check(w *job.What, here, there, where string) error {
	if w.Mixed == "allow" {
		return nil
	}
	return w.Program.Waivers().Check(listObjections(here, there, where, w.Program.Host)...)
}

func listObjections(here, there, where, host string) (found []objection.Objection) {
	if difference := Compare(here, there, where); difference != "" {
		found = append(found, objection.OtherHost.Object(
			difference+". If the program uses such operations on the CPU, its weights depend on the worker", Advise(here, there, host)))
	}
	if a, b, ok := decodeBoth(here, there); ok && a.NativeJIT != "" && b.NativeJIT != "" && a.NativeJIT != b.NativeJIT {
		found = append(found, objection.OtherHost.Object(printable.Escape(fmt.Sprintf("TORCH_DISABLE_NATIVE_JIT is %s on this worker, and %s %s. "+
			"From PyTorch 2.14 on, that selects different GPU kernels", a.NativeJIT, b.NativeJIT, where)), "set it in what.program.env"))
	}
	return found
}

// HaveSameLibraries tells whether two probes were made with the same versions of the libraries.
func HaveSameLibraries(here, there string) bool {
	a, b, ok := decodeBoth(here, there)
	return ok && a.Libraries == b.Libraries
}

// Blame begins a sentence about the difference that Compare has found.
func Blame(here, there string) string {
	switch a, b, _ := decodeBoth(here, there); {
	case !haveDifferentLibcs(a, b):
		return "The CPU is the likely cause"
	case a.CPU == b.CPU:
		return "The C library is the likely cause"
	}
	return "The CPU or the C library is the likely cause"
}

// Advise says how to avoid the difference between two probes in a job with this what.program.host.
func Advise(here, there, host string) string {
	if a, b, _ := decodeBoth(here, there); haveDifferentLibcs(a, b) {
		const sameLibc = "give all machines the same version of glibc, as one container image does"
		if host == job.HostPortable || a.CPU == b.CPU {
			return sameLibc
		}
		return sameLibc + ", and set what.program.host: portable in a new run"
	}
	if host == job.HostPortable {
		return "what.program.host: portable does not cover this difference, so select one kind of CPU with how.where"
	}
	return "in a new run, what.program.host: portable prevents that"
}

// MayExplain tells whether two opened jobs differ, and only in values that their hosts have
// computed.
func MayExplain(a, b job.What) bool {
	// A faster machine hashes more examples.
	hasSameSample := strings.HasPrefix(a.Program.DataSample, b.Program.DataSample) || strings.HasPrefix(b.Program.DataSample, a.Program.DataSample)
	if a.DataDigest == b.DataDigest && hasSameSample && a.Program.Numerics == b.Program.Numerics {
		return false
	}
	a.DataDigest = b.DataDigest
	return a.Digest() == b.Digest()
}
