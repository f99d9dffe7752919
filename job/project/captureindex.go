package project

import (
	"bytes"
	"cmp"
	"os"
	"path"
	"slices"
	"strings"
)

// completeIndex records how the program has reached the files that the copy has by now.
func (c *capture) completeIndex() {
	l := c.loading
	withModules := map[string]bool{}
	for name, role := range c.Roles {
		for ; role == roleModule && !withModules[name]; name = path.Dir(name) {
			withModules[name] = true
		}
	}
	for name, p := range l.Packages {
		var places []string
		for _, place := range p.Places {
			if place = c.nameFile(place); withModules[place] {
				places = append(places, place)
			}
		}
		if len(places) < len(p.Places) {
			p.Hash = "" // workers have to hash what is not stored
		}
		if p.Places = places; len(places) > 0 {
			c.Packages[name] = p
		}
	}
	for _, name := range l.Relative {
		if name = c.nameFile(name); !isBelow(name, c.Directory) && cmp.Or(c.hashRecorded(name), c.Built[name]) != "" {
			c.Relative = append(slices.Clip(c.Relative), name)
		}
	}
	if l.Base != nil {
		return
	}
	for _, name := range []string{".git", "pyproject.toml", "setup.py", "setup.cfg"} {
		name = c.nameFile(path.Join(c.git.own.top, name))
		if _, err := os.Stat(name); c.git.own.isClone && err == nil && c.hashRecorded(name) == "" {
			c.Landmarks = append(c.Landmarks, name)
		}
	}
	c.Variables = c.listVariables()
	c.Defaulted = slices.DeleteFunc(slices.Clone(l.Defaulted), func(name string) bool { return !slices.Contains(c.Variables, name) })
	if !l.Program.Stream { // a stream has to see its new parts
		c.addListings()
	}
}

// addListings records the folders that the program has listed and not written to.
func (c *capture) addListings() {
	isCandidate := map[string]bool{}
	for name, role := range c.Roles {
		if role != roleMain && role != roleMarker {
			isCandidate[path.Dir(name)] = true
		}
	}
	for _, name := range c.loading.Written {
		delete(isCandidate, path.Dir(c.nameFile(name)))
	}
	for _, folder := range c.loading.Listed {
		if folder = c.nameFile(folder); isCandidate[folder] {
			if names := c.listComplete(folder); len(names) > 0 {
				c.Listings[folder] = names
			}
		}
	}
}

// listComplete returns the stored files of a folder, without those that share their extension with
// an unstored file. A worker can therefore take any further file with their extensions for new.
func (c *capture) listComplete(folder string) (names []string) {
	dir, err := os.Open(folder)
	if err != nil {
		return nil
	}
	defer dir.Close()
	entries, err := dir.ReadDir(-1) // unlike os.ReadDir, it does not sort
	if err != nil {
		return nil
	}
	isIncomplete := map[string]bool{}
	for _, e := range entries {
		switch name := e.Name(); {
		case e.IsDir() || strings.HasPrefix(name, "."):
		case c.Roles[path.Join(folder, name)] == "":
			isIncomplete[path.Ext(name)] = true
		default:
			names = append(names, name)
		}
	}
	return slices.DeleteFunc(names, func(name string) bool { return isIncomplete[path.Ext(name)] })
}

// listVariables returns the inherited variables that the program may read: those that it has read,
// and those that its files name. A worker objects only when the program asks for a missing one.
func (c *capture) listVariables() (names []string) {
	l := c.loading
	isUsed := map[string]bool{}
	for _, name := range l.Environment {
		isUsed[name] = slices.Contains(l.Variables, name)
	}
	markNamed(isUsed, []byte(l.Program.Config))
	for _, f := range c.files {
		if len(f.content) <= maxRead {
			markNamed(isUsed, f.content)
		}
	}
	for name, used := range isUsed {
		if used && name != "_" { // shells set that one for each command
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// markNamed sets the entries that a text names as in "NAME", $NAME, ${NAME} or ${oc.env:NAME}.
func markNamed(isUsed map[string]bool, text []byte) {
	endsName := func(r rune) bool {
		return r != '_' && (r < '0' || r > '9') && (r < 'A' || r > 'Z') && (r < 'a' || r > 'z')
	}
	for {
		at := bytes.IndexAny(text, `"'${:`)
		if at < 0 {
			return
		}
		text = text[at+1:]
		name := text
		if end := bytes.IndexFunc(text, endsName); end >= 0 {
			name = text[:end]
		}
		if _, isSet := isUsed[string(name)]; isSet {
			isUsed[string(name)] = true
		}
	}
}
