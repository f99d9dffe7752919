package parts

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/internal/printable"
)

// Listing is all that the program's dataset has returned, by place. listing.py makes the names.
type Listing struct {
	Names   []string `json:"names"`
	Sizes   []int64  `json:"sizes"`
	Changed []int64  `json:"changed"` // when a file of the part was written last, as Record.Time
	// Inside counts the files and bytes in the folders that a part names; empty: it names none.
	Inside []string `json:"inside"`
	Folder string   `json:"folder"` // that all paths have in common
	Signed bool     `json:"signed"` // a secret or a signature was cut from a name
}

// Select returns the parts at some places.
func (l *Listing) Select(places []int) []Part {
	list := make([]Part, len(places))
	for i, at := range places {
		list[i] = Part{Name: l.Names[at], Size: l.Sizes[at], Inside: l.Inside[at]}
	}
	return list
}

func (l *Listing) selectAll() []Part {
	all := make([]int, len(l.Names))
	for at := range all {
		all[at] = at
	}
	return l.Select(all)
}

// Clean replaces each name by what hide makes of it, and tells whether one has changed.
func (l *Listing) Clean(hide func(string) string) (hasChanged bool) {
	for at, name := range l.Names {
		l.Names[at] = hide(name)
		hasChanged = hasChanged || l.Names[at] != name
	}
	l.Folder = hide(l.Folder)
	return hasChanged
}

// Locate returns the place of each part of a record. The error names a part that is missing.
//
// The data may lie in another folder on each machine. There all sizes must be the same, since
// day-2/part-0 would otherwise pass for a repaired day-1/part-0.
func (l *Listing) Locate(r *Record) (places []int, isMoved bool, err error) {
	places, missing := l.findNames(r.Parts, func(name string) string { return name })
	if missing < 0 {
		return places, false, nil
	}
	if r.Folder != "" && l.Folder != r.Folder {
		places, lacking := l.findNames(r.Parts, strings.NewReplacer(r.Folder, l.Folder).Replace)
		if lacking < 0 && slices.EqualFunc(r.Parts, places, func(p Part, at int) bool { return p.Size == l.Sizes[at] }) {
			return places, true, nil
		}
	}
	return nil, false, fmt.Errorf("%s is missing among the parts", Show(r.Parts[missing].Name))
}

// findNames returns the places of parts, or the first part that has none. Equal names keep their
// order.
func (l *Listing) findNames(wanted []Part, rename func(string) string) (places []int, missing int) {
	free := make(map[string][]int, len(l.Names))
	for at, name := range l.Names {
		free[name] = append(free[name], at)
	}
	places = make([]int, len(wanted))
	for i, p := range wanted {
		name := rename(p.Name)
		if len(free[name]) == 0 || p.Size != NoFile && l.Sizes[free[name][0]] == NoFile {
			return nil, i
		}
		places[i], free[name] = free[name][0], free[name][1:]
	}
	return places, -1
}

// NameOthers names the parts that are at none of some places.
func (l *Listing) NameOthers(places []int) (names []string) {
	taken := make([]bool, len(l.Names))
	for _, at := range places {
		taken[at] = true
	}
	for at, name := range l.Names {
		if !taken[at] {
			names = append(names, name)
		}
	}
	return names
}

// FindEqual returns a name that two parts have.
func FindEqual(list []Part) (name string, found bool) {
	seen := make(map[string]bool, len(list))
	for _, p := range list {
		if seen[p.Name] {
			return p.Name, true
		}
		seen[p.Name] = true
	}
	return "", false
}

// Show returns a name for a message. The end of a long one tells more than its beginning.
func Show(name string) string {
	const shown = 300
	if len(name) > shown {
		name = "..." + strings.ToValidUTF8(name[len(name)-shown:], "")
	}
	return printable.Escape(name)
}

// Count returns "1 part (a)" or "3 parts (a, ...)".
func Count(names []string) string {
	switch len(names) {
	case 0:
		return "no part"
	case 1:
		return fmt.Sprintf("1 part (%s)", Show(names[0]))
	}
	return fmt.Sprintf("%d parts (%s, ...)", len(names), Show(names[0]))
}

// RefuseChange is the error about a part that has another size than when it was trained.
func RefuseChange(p Part, size int64) error {
	return fmt.Errorf("%s has %d bytes, and had %d when it was trained; want the file as it was, and further "+
		"examples in a new one", Show(p.Name), size, p.Size)
}

// NoteFolders returns a note about the parts whose folders have other files than when a pass over
// them ended, or an empty text. now has the same parts as trained. It gets what the record should
// say of their folders: what that pass has found.
func NoteFolders(trained, now []Part) string {
	var changed []string
	var first string
	for i, was := range trained {
		if was.Passes == 0 || was.Inside == "" {
			continue
		}
		if p := now[i]; p.Inside != "" && p.Inside != was.Inside {
			changed, first = append(changed, p.Name), cmp.Or(first, p.Inside+", and had "+was.Inside)
		}
		now[i].Inside = was.Inside
	}
	if len(changed) == 0 {
		return ""
	}
	return fmt.Sprintf("the folder of %s has changed since it was trained: it has %s. Files that came after it was read "+
		"are not trained; want files as parts, or late files in a new folder", Count(changed), first)
}
