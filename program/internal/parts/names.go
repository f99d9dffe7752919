package parts

import (
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/ringleader-dev/ringleader/internal/printable"
)

// A part may have more than its place in the data: a login, or the job's config. These change from
// day to day, and the name with them. This file looks into names, which is all that version 0.6 has
// recorded. It only proposes: the caller compares the examples before it takes two parts for one.

// field is a text or another plain value in a name. Its label is the way to it, as in /1/path.
type field struct {
	label, value string
	isText       bool
}

// isPath tells whether the field of a part may name a file, a folder or an object.
func (f field) isPath(of Part) bool {
	return f.isText && (strings.Contains(f.value, "/") || of.Size != NoFile && strings.Contains(f.value, "."))
}

var (
	fieldKey = regexp.MustCompile(`^[^=,()"]+=`)
	// Texts have no escapes, so one ends with the first quote that can end it.
	fieldValue = regexp.MustCompile(`^(?s:"(.*?)"(?:, |\)|$)|((?:[^,()]|\([^()]*\))*))`)
)

// splitName returns the fields of a name that listing.py has spelled.
func splitName(name string) (fields []field) {
	if !strings.HasPrefix(name, "(") {
		return []field{{"/0", name, true}}
	}
	var read func(label string)
	read = func(label string) {
		if !strings.HasPrefix(name, "(") {
			found := fieldValue.FindStringSubmatchIndex(name)
			if isText := found[2] >= 0; isText {
				fields, name = append(fields, field{label, name[found[2]:found[3]], true}), name[found[3]+1:]
			} else {
				end := max(found[1], min(1, len(name)))
				fields, name = append(fields, field{label, name[:end], false}), name[end:]
			}
			return
		}
		name = name[1:]
		for i := 0; name != "" && name[0] != ')'; i++ {
			key := fieldKey.FindString(name)
			if name = name[len(key):]; key == "" {
				key = strconv.Itoa(i)
			}
			read(label + "/" + key)
			name = strings.TrimPrefix(name, ", ")
		}
		name = strings.TrimPrefix(name, ")")
	}
	read("")
	return fields
}

// findCommon returns the fields that all of some parts have.
func findCommon(list []Part) map[field]bool {
	counts := map[field]int{}
	for i, p := range list {
		for _, f := range splitName(p.Name) {
			if counts[f] == i && (i == 0 || counts[f] > 0) {
				counts[f]++
			}
		}
	}
	common := map[field]bool{}
	for f, n := range counts {
		if n == len(list) {
			common[f] = true
		}
	}
	return common
}

// Rename proposes that a listed part is a known one.
type Rename struct {
	Known, Place int
	// OnlySecrets says that the names differ only where the listed one hides a secret. No result
	// may depend on a secret, so that needs no proof.
	OnlySecrets bool
}

// ProposeRenames pairs known parts that the listing lacks with listed ones that are not known. Two
// parts of a pair differ only in values that all listed parts share, and have the same first path.
func (l *Listing) ProposeRenames(known []Part) (renames []Rename) {
	isListed, isKnown := map[string]bool{}, map[string]bool{}
	for _, name := range l.Names {
		isListed[name] = true
	}
	for _, p := range known {
		isKnown[p.Name] = true
	}
	if !slices.ContainsFunc(known, func(p Part) bool { return !isListed[p.Name] }) {
		return nil
	}
	listed := l.selectAll()
	common, telling := findCommon(listed), map[string]bool{}
	for _, p := range listed {
		hasPath := false
		for _, f := range splitName(p.Name) {
			if isFirstPath := !hasPath && f.isPath(p); isFirstPath || !common[f] {
				telling[f.label], hasPath = true, hasPath || isFirstPath
			}
		}
	}
	before, now := indexParts(known, isListed, telling), indexParts(listed, isKnown, telling)
	for key, i := range before {
		if at, found := now[key]; found && i >= 0 && at >= 0 && key != "" {
			renames = append(renames, Rename{i, at, DiffersInSecrets(known[i].Name, listed[at].Name)})
		}
	}
	slices.SortFunc(renames, func(a, b Rename) int { return a.Known - b.Known })
	return renames
}

// EarlierField is a field of the name that a part had.
type EarlierField struct {
	Label, Value string
	IsText       bool
	IsSame       bool // the part still has it, or a secret in its place
}

// ListEarlier returns the fields from which recount.py makes the earlier part.
func ListEarlier(was, now string) (fields []EarlierField) {
	present := map[string]field{}
	for _, f := range splitName(now) {
		present[f.label] = f
	}
	for _, f := range splitName(was) {
		p := present[f.label]
		fields = append(fields, EarlierField{f.label, f.value, f.isText, p == f || p.value == printable.Hidden})
	}
	return fields
}

// indexParts finds parts by their fields with some labels. Several with the same fields have the
// index -1.
func indexParts(list []Part, leftOut, labels map[string]bool) map[string]int {
	index := map[string]int{}
	for i, p := range list {
		if leftOut[p.Name] {
			continue
		}
		var key strings.Builder
		for _, f := range splitName(p.Name) {
			if labels[f.label] {
				key.WriteString(f.label + "\x00" + f.value + "\x00")
			}
		}
		if _, isTaken := index[key.String()]; isTaken {
			i = -1
		}
		index[key.String()] = i
	}
	return index
}

// DiffersInSecrets tells whether two names are equal, except where the second hides a secret.
func DiffersInSecrets(was, now string) bool {
	return slices.EqualFunc(splitName(was), splitName(now), func(a, b field) bool {
		return a.label == b.label && (a.value == b.value || b.value == printable.Hidden)
	})
}

// findRepeated names the new parts of a listing that have a file of a trained part which is gone. A
// file that all parts have, such as a vocabulary, counts only if a part that is gone had no other.
func findRepeated(listed, gone []Part) (names []string) {
	if len(gone) == 0 {
		return nil
	}
	fresh := map[string][]int{} // by path: places
	for at, p := range listed {
		for _, f := range splitName(p.Name) {
			if f.isPath(p) && !p.IsTouched() {
				fresh[f.value] = append(fresh[f.value], at)
			}
		}
	}
	inListed, inGone, repeated := findCommon(listed), findCommon(gone), map[string]bool{}
	for _, p := range gone {
		paths := slices.DeleteFunc(splitName(p.Name), func(f field) bool { return !f.isPath(p) })
		isWhole := p.Size != NoFile && !slices.ContainsFunc(paths, func(f field) bool { return fresh[f.value] == nil })
		for _, f := range paths {
			if fresh[f.value] != nil && (isWhole || !inListed[f] || !inGone[f]) {
				repeated[f.value] = true
			}
		}
	}
	maps.Copy(repeated, findNested(fresh, listed, gone))
	places := map[int]bool{}
	for path := range repeated {
		for _, at := range fresh[path] {
			places[at] = true
		}
	}
	for _, at := range slices.Sorted(maps.Keys(places)) {
		names = append(names, listed[at].Name)
	}
	return names
}

// findNested returns the paths of fresh that are folders above a path of a part that is gone, or
// lie below one. A path that both lists have, such as the root of the data, tells nothing.
func findNested(fresh map[string][]int, listed, gone []Part) map[string]bool {
	inListed, inGone, nested := collectPaths(listed), collectPaths(gone), map[string]bool{}
	for p := range inGone {
		for _, above := range listFolders(p) {
			if fresh[above] != nil && !inGone[above] && !inListed[p] {
				nested[above] = true
			}
		}
	}
	for p := range fresh {
		if !inGone[p] && slices.ContainsFunc(listFolders(p), func(above string) bool { return inGone[above] && !inListed[above] }) {
			nested[p] = true
		}
	}
	return nested
}

func collectPaths(list []Part) map[string]bool {
	paths := map[string]bool{}
	for _, p := range list {
		for _, f := range splitName(p.Name) {
			if f.isPath(p) {
				paths[f.value] = true
			}
		}
	}
	return paths
}

// listFolders returns the folders above a path, with and without their last slash.
func listFolders(path string) (folders []string) {
	for i := 1; i < len(path)-1; i++ {
		if path[i] == '/' {
			folders = append(folders, path[:i], path[:i+1])
		}
	}
	return folders
}
