package repo

import (
	"fmt"
	"slices"
	"strings"
)

// folderOrder lists the top-level folders. Each imports only those before it, also in its tests.
// Within a folder, it is enough that Go refuses cycles.
var folderOrder = []string{
	// What all parts share.
	".", "proto", "internal",
	// The trainer, which knows no network and no data set.
	"job", "allreduce", "checkpoints", "coordinator", "worker",
	// What it trains.
	"dataset", "program", "recommender",
	// The ways in. The laboratory comes late, so only the command contains it.
	"app", "cluster", "examples", "lab", "cmd",
}

// placeOf returns the index of a package's top-level folder in folderOrder, or -1.
func placeOf(dir string) int {
	top, _, _ := strings.Cut(dir, "/")
	return slices.Index(folderOrder, top)
}

// checkOrder finds imports of a later top-level folder.
func checkOrder(t *Tree) []string {
	var found []string
	for _, p := range t.Packages {
		own := placeOf(p.Dir)
		if own < 0 {
			found = append(found, fmt.Sprintf("%s: its top-level folder is not in the list in internal/repo/order.go", p.Dir))
			continue
		}
		for _, f := range slices.Concat(p.Code, p.Tests) {
			for _, to := range localImports(f) {
				if place := placeOf(to); place > own {
					found = append(found, fmt.Sprintf("%s: imports %s, but %s comes after %s", f.Path, to, folderOrder[place], folderOrder[own]))
				}
			}
		}
	}
	return found
}

// localImports returns the folders of the packages of this module that a file imports.
func localImports(f *File) []string {
	var dirs []string
	for p := range f.importSpecs() {
		if p == module {
			dirs = append(dirs, ".")
		} else if dir, ok := strings.CutPrefix(p, module+"/"); ok {
			dirs = append(dirs, dir)
		}
	}
	slices.Sort(dirs)
	return dirs
}

// importBan lists packages that a folder must not import, neither directly nor through other
// packages nor in tests. Each path includes the packages below it.
type importBan struct {
	from   string
	never  []string // folders of this module, or paths of other modules
	except []string
}

var importBans = []importBan{
	{
		from:   "worker",
		never:  []string{"coordinator", "github.com/hashicorp/raft", "github.com/hashicorp/raft-wal"},
		except: []string{"coordinator/client", "coordinator/history", "coordinator/release"},
	},
}

func checkReach(t *Tree) []string {
	arrows := map[string][]string{}
	for _, p := range t.Packages {
		arrows[p.Dir] = allImports(p.Code)
	}
	var found []string
	for _, w := range importBans {
		for _, p := range t.Packages {
			if !isWithin(p.Dir, w.from) {
				continue
			}
			starts := append(allImports(p.Tests), arrows[p.Dir]...)
			for _, way := range importChains(p.Dir, starts, arrows) {
				if w.forbidsImport(way[len(way)-1]) {
					found = append(found, strings.Join(way, " -> "))
				}
			}
		}
	}
	return found
}

func (w importBan) forbidsImport(to string) bool {
	in := func(dir string) bool { return isWithin(to, dir) }
	return slices.ContainsFunc(w.never, in) && !slices.ContainsFunc(w.except, in)
}

func isWithin(p, dir string) bool { return p == dir || strings.HasPrefix(p, dir+"/") }

// allImports returns what files import: folders of this module, and import paths of others.
func allImports(files []*File) []string {
	var to []string
	for _, f := range files {
		to = append(to, localImports(f)...)
		for p := range f.importSpecs() {
			if !isWithin(p, module) {
				to = append(to, p)
			}
		}
	}
	slices.Sort(to)
	return slices.Compact(to)
}

// importChains returns the shortest chain of imports to each package that from reaches.
func importChains(from string, starts []string, arrows map[string][]string) [][]string {
	var done [][]string
	seen := map[string]bool{from: true}
	next := [][]string{}
	visit := func(way []string, to []string) {
		for _, x := range to {
			if !seen[x] {
				seen[x] = true
				next = append(next, append(slices.Clone(way), x))
			}
		}
	}
	visit([]string{from}, starts)
	for len(next) > 0 {
		way := next[0]
		next = next[1:]
		done = append(done, way)
		visit(way, arrows[way[len(way)-1]])
	}
	return done
}
