package project

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
)

const (
	maxHashes  = 300 // in a job, which the coordinators keep in their log
	maxFound   = 100 // further ones, for the files that uv finds
	hashDigits = 16
)

// ListHashes returns the text of job.Program.Files for SHA-256 hashes in hex, by name. It makes the
// names relative to the folder base. If there are too many, the largest folders get one line each,
// whose name ends in a slash.
func ListHashes(hashes map[string]string, base string) string {
	var text strings.Builder
	lines := summarizeFolder(hashes, "", slices.Sorted(maps.Keys(hashes)), maxHashes)
	for _, name := range slices.Sorted(maps.Keys(lines)) {
		relative, _ := filepath.Rel(base, cmp.Or(name, ".")) // both lie in the project
		if name == "" || strings.HasSuffix(name, "/") {
			relative += "/"
		}
		fmt.Fprintf(&text, "%.*s %s\n", hashDigits, lines[name], relative)
	}
	return text.String()
}

// listFound is ListHashes for the files that uv finds. Too many of them share one line.
func listFound(hashes map[string]string, base string) string {
	if len(hashes) <= maxFound {
		return ListHashes(hashes, base)
	}
	all := summarizeFolder(hashes, "", slices.Sorted(maps.Keys(hashes)), 0)[""]
	return fmt.Sprintf("%.*s the files of local packages\n", hashDigits, all)
}

// summarizeFolder returns at most limit hashes for the sorted names in a folder, which is empty or
// ends in a slash.
func summarizeFolder(hashes map[string]string, folder string, names []string, limit int) map[string]string {
	lines, folders := map[string]string{}, map[string][]string{}
	for _, name := range names {
		if inner, _, isDeeper := strings.Cut(name[len(folder):], "/"); isDeeper {
			folders[folder+inner+"/"] = append(folders[folder+inner+"/"], name)
		} else {
			lines[name] = hashes[name]
		}
	}
	if len(lines)+len(folders) > limit {
		h := sha256.New()
		for _, name := range names {
			fmt.Fprintln(h, hashes[name], name[len(folder):])
		}
		return map[string]string{folder: fmt.Sprintf("%x", h.Sum(nil))}
	}
	bySize := slices.SortedFunc(maps.Keys(folders), func(a, b string) int {
		return cmp.Or(cmp.Compare(len(folders[a]), len(folders[b])), cmp.Compare(a, b))
	})
	for i, inner := range bySize {
		later := len(bySize) - i - 1 // each needs a line
		maps.Copy(lines, summarizeFolder(hashes, inner, folders[inner], limit-len(lines)-later))
	}
	return lines
}

// ReadHashes returns the hash of each name in the text of job.Program.Files.
func ReadHashes(text string) map[string]string {
	hashes := map[string]string{}
	for line := range strings.Lines(text) {
		hash, name, _ := strings.Cut(strings.TrimSuffix(line, "\n"), " ")
		hashes[name] = hash
	}
	return hashes
}

// ListChanged returns the sorted names whose hashes differ between two values of job.Program.Files.
// A file that only one of them has is no change. A folder counts as changed if one has its hash,
// and the other those of files in it. Imports do not count: a run may go on after an upgrade.
func ListChanged(a, b string) (changed []string) {
	compare := func(own, other map[string]string) {
		for name, hash := range own {
			isInside := func(inner string) bool { return name == "./" || strings.HasPrefix(inner, name) }
			theirs, known := other[name]
			if known && theirs != hash ||
				!known && strings.HasSuffix(name, "/") && slices.ContainsFunc(slices.Collect(maps.Keys(other)), isInside) {
				changed = append(changed, name)
			}
		}
	}
	a, b = WithImports(a, nil), WithImports(b, nil)
	compare(ReadHashes(a), ReadHashes(b))
	compare(ReadHashes(b), ReadHashes(a))
	slices.Sort(changed)
	return slices.Compact(changed)
}
