package repo

import (
	"fmt"
	"go/ast"
	"maps"
	"path"
	"slices"
	"strings"
)

// purePackages compute results that must be equal on all replicas.
var purePackages = []string{"coordinator/state", "coordinator/schedule", "allreduce/exact", "internal/counter"}

var impureImports = []string{
	"os", "os/exec", "os/signal", "net", "net/http", "io/fs", "io/ioutil", "syscall", "runtime", "log", "log/slog",
	"math/rand", "math/rand/v2", "crypto/rand", "sync", "sync/atomic", "context", "unique", "maphash", "hash/maphash",
}

var clockFunctions = []string{"Now", "Since", "Until", "Sleep", "After", "AfterFunc", "Tick", "NewTicker", "NewTimer"}

func checkPure(t *Tree) []string {
	var found []string
	for _, p := range t.Packages {
		if !slices.Contains(purePackages, p.Dir) {
			continue
		}
		for _, f := range p.Code {
			for _, imported := range slices.Sorted(maps.Keys(f.importSpecs())) {
				if slices.Contains(impureImports, imported) {
					found = append(found, fmt.Sprintf("%s: imports %s", f.Path, imported))
				}
			}
			for _, n := range f.findUses("time", clockFunctions...) {
				found = append(found, f.positionOf(n)+": reads the clock")
			}
			for _, n := range f.goStatements() {
				found = append(found, f.positionOf(n)+": starts a goroutine")
			}
		}
	}
	return found
}

var vagueNames = []string{"util", "utils", "common", "helper", "helpers", "misc", "shared", "base", "lib"}

func checkPackageNames(t *Tree) []string {
	var found []string
	for _, p := range t.Packages {
		for part := range strings.SplitSeq(p.Dir, "/") {
			if slices.Contains(vagueNames, part) {
				found = append(found, fmt.Sprintf("%s: the name %s does not say what the package contains", p.Dir, part))
			}
		}
	}
	return found
}

func checkInits(t *Tree) []string {
	var found []string
	for _, p := range t.Packages {
		for _, f := range slices.Concat(p.Code, p.Tests) {
			for _, d := range f.Syntax.Decls {
				if fn, ok := d.(*ast.FuncDecl); ok && !f.Generated && fn.Recv == nil && fn.Name.Name == "init" {
					found = append(found, f.positionOf(d)+": init function")
				}
			}
		}
	}
	return found
}

func checkEnvironment(t *Tree) []string {
	var found []string
	for _, p := range t.Packages {
		if isWithin(p.Dir, "cmd") || isWithin(p.Dir, "lab/e2e") || p.Dir == "internal/testkit/pythontest" {
			continue
		}
		for _, f := range p.Code {
			if f.Path == "app/open/environment.go" { // its function says so in its name
				continue
			}
			for _, imported := range []string{"os", "syscall"} {
				for _, n := range f.findUses(imported, "Getenv", "LookupEnv", "Environ", "ExpandEnv", "Setenv", "Unsetenv") {
					found = append(found, f.positionOf(n)+": uses the environment outside of cmd")
				}
			}
		}
	}
	return found
}

// checkSleeps finds time.Sleep in tests and conformance suites. Files that use fake time may sleep.
func checkSleeps(t *Tree) []string {
	var found []string
	for _, p := range t.Packages {
		files := p.Tests
		if p.isSuite() || isWithin(p.Dir, "lab/e2e") {
			files = slices.Concat(p.Code, p.Tests)
		}
		for _, f := range files {
			if f.fakesTime() {
				continue
			}
			for _, n := range f.findUses("time", "Sleep") {
				found = append(found, f.positionOf(n)+": sleeps")
			}
		}
	}
	return found
}

// fakesTime tells whether a file has tests on fake time, or helpers for them.
func (f *File) fakesTime() bool {
	for _, imported := range []string{"testing/synctest", path.Join(module, fakeTimePackage)} {
		if _, ok := f.importSpecs()[imported]; ok {
			return true
		}
	}
	return false
}

// fakeTimePackage starts all tests on fake time.
const fakeTimePackage = "internal/testkit/faketime"

// checkFakeTime finds synctest.Test outside of fakeTimePackage, which limits tests to one
// processor.
func checkFakeTime(t *Tree) []string {
	var found []string
	for _, p := range t.Packages {
		for _, f := range slices.Concat(p.Code, p.Tests) {
			if p.Dir == fakeTimePackage {
				continue
			}
			for _, n := range f.findUses("testing/synctest", "Test", "Run") {
				found = append(found, f.positionOf(n)+": starts fake time outside of "+fakeTimePackage)
			}
		}
	}
	return found
}

// isSuite tells whether a package is a conformance suite, such as storetest.
func (p *Package) isSuite() bool { return strings.HasSuffix(path.Base(p.Dir), "test") }
