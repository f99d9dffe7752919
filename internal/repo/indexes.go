package repo

import (
	"bytes"
	"fmt"
	"path"
	"strings"
)

// checkIndexes finds pages of the manual that their index does not list. The index of a page is the
// nearest README.md in its folder or above. Records need none: the pages with their figures link to
// them.
func checkIndexes(t *Tree) []string {
	indexes := map[string][]byte{} // by folder
	for _, f := range t.Files {
		if path.Base(f.Path) == "README.md" {
			indexes[path.Dir(f.Path)] = f.Text
		}
	}
	var found []string
	for _, f := range t.Files {
		if !strings.HasPrefix(f.Path, "docs/") || path.Ext(f.Path) != ".md" || path.Base(f.Path) == "README.md" {
			continue
		}
		dir := path.Dir(f.Path)
		for dir != "docs" && indexes[dir] == nil {
			dir = path.Dir(dir)
		}
		target := "](" + strings.TrimPrefix(f.Path, dir+"/") + ")"
		if !bytes.Contains(indexes[dir], []byte(target)) {
			heading, _, _ := strings.Cut(string(f.Text), "\n")
			found = append(found, fmt.Sprintf("%s/README.md: lacks the line * [%s%s", dir, strings.TrimPrefix(heading, "# "), target))
		}
	}
	return found
}
