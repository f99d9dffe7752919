package pyenv

import (
	"errors"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/BurntSushi/toml"
)

// table is a table of a TOML file. A value of the wrong type counts as absent: uv reports it.
type table map[string]any

// parseTable returns nil for a text that is no TOML.
func parseTable(text []byte) table {
	var t table
	if toml.Unmarshal(text, &t) != nil {
		return nil
	}
	return t
}

func (t table) format() []byte {
	text, _ := toml.Marshal(t) // it takes all that it has parsed
	return text
}

func (t table) getTable(keys ...string) table {
	for _, key := range keys {
		t, _ = t[key].(map[string]any)
	}
	return t
}

func (t table) getText(key string) string {
	text, _ := t[key].(string)
	return text
}

// getList returns the items of one type in a list. A single value is a list of one.
func getList[T any](t table, key string) (items []T) {
	switch value := t[key].(type) {
	case []T:
		return value
	case T:
		return []T{value}
	case []any:
		for _, item := range value {
			if item, ok := item.(T); ok {
				items = append(items, item)
			}
		}
	}
	return items
}

func (t table) getTables(key string) (tables []table) {
	for _, item := range getList[map[string]any](t, key) {
		tables = append(tables, item)
	}
	return tables
}

func (t table) listKeys() []string { return slices.Sorted(maps.Keys(t)) }

func (t table) keepKeys(keys ...string) table {
	kept := maps.Clone(t)
	maps.DeleteFunc(kept, func(key string, _ any) bool { return !slices.Contains(keys, key) })
	return kept
}

// reduceProject returns the parts of a pyproject.toml that decide its dependencies. An edit of
// other parts, such as the settings of a linter, then needs no new environment.
func reduceProject(text []byte) []byte {
	t := parseTable(text)
	if t == nil {
		return text
	}
	kept := t.keepKeys("build-system", "dependency-groups")
	if project := t.getTable("project"); project != nil {
		kept["project"] = project.keepKeys("name", "version", "dynamic", "requires-python", "dependencies", "optional-dependencies")
	}
	if uv := t.getTable("tool", "uv"); uv != nil {
		kept["tool"] = table{"uv": uv}
	}
	return kept.format()
}

// reducePipSettings removes the settings of "uv pip" from the files of a recipe, because "uv run"
// ignores them. Those that name indexes stay: without them, a private package could come from PyPI.
func reducePipSettings(files map[string][]byte) {
	for name, text := range files {
		var settings table
		all := parseTable(text)
		switch path.Base(name) {
		case projectFile:
			settings = all.getTable("tool", "uv")
		case settingsFile:
			settings = all
		}
		pip := settings.getTable("pip")
		kept := pip.keepKeys("index-url", "extra-index-url", "find-links", "no-index", "index-strategy", "keyring-provider")
		if len(kept) < len(pip) {
			settings["pip"] = kept
			files[name] = all.format()
		}
	}
}

// isPackage tells whether uv installs the project of a pyproject.toml.
func (t table) isPackage() bool {
	if chosen, ok := t.getTable("tool", "uv")["package"].(bool); ok {
		return chosen
	}
	return t["build-system"] != nil
}

// hasStaticDependencies tells whether uv can read the dependencies of a pyproject.toml without a
// build.
func (t table) hasStaticDependencies() bool {
	dynamic := getList[string](t.getTable("project"), "dynamic")
	return t["project"] != nil && !slices.Contains(dynamic, "dependencies") && !slices.Contains(dynamic, "optional-dependencies")
}

// hasDefaultIndex tells whether settings of uv replace PyPI.
func (t table) hasDefaultIndex() bool {
	return t["index-url"] != nil || t.getTable("pip")["index-url"] != nil ||
		slices.ContainsFunc(t.getTables("index"), func(index table) bool { return index["default"] == true })
}

// listIndexes returns the places in which settings of uv look for packages.
func (t table) listIndexes() (places []string) {
	for _, index := range t.getTables("index") {
		places = append(places, index.getText("url"))
	}
	for _, key := range []string{"index-url", "extra-index-url", "find-links"} {
		places = slices.Concat(places, getList[string](t, key), getList[string](t.getTable("pip"), key))
	}
	return places
}

// HasSameMetadata tells whether two scripts ask for the same packages.
func HasSameMetadata(a, b string) bool {
	a, _ = readMetadata(a) // empty without metadata
	b, _ = readMetadata(b)
	return a == b
}

// readMetadata returns the inline metadata of a script. The form is that of PEP 723.
func readMetadata(source string) (string, error) {
	lines := strings.Split(strings.ReplaceAll(strings.TrimPrefix(source, "\ufeff"), "\r\n", "\n"), "\n")
	var block []string
	end := -1 // the last line "# ///" of the comment ends the block
	if begin := slices.Index(lines, "# /// script"); begin >= 0 {
		for _, line := range lines[begin+1:] {
			if line != "#" && !strings.HasPrefix(line, "# ") {
				break
			}
			if line == "# ///" {
				end = len(block)
			}
			block = append(block, strings.TrimPrefix(line[1:], " "))
		}
	}
	if end < 0 {
		return "", errors.New(`the program has no metadata; want the lines "# /// script", "# dependencies = [...]" and "# ///"`)
	}
	return strings.Join(block[:end], "\n") + "\n", nil
}

// formatScript returns a script that has nothing but metadata.
func formatScript(metadata table) []byte {
	text := "# /// script\n"
	for line := range strings.Lines(string(metadata.format())) {
		text += strings.TrimSpace("# "+line) + "\n"
	}
	return []byte(text + "# ///\n")
}

// convertScript returns the metadata of a script as a pyproject.toml, since "uv pip" ignores the
// sources and indexes of a script. The indexes of the folder's settings follow the script's own.
func convertScript(metadata, settings table) []byte {
	project, uv := table{"name": "script", "version": "0"}, table{}
	maps.Copy(project, metadata.keepKeys("requires-python", "dependencies"))
	maps.Copy(uv, settings.keepKeys("index-url", "extra-index-url", "find-links", "no-index", "index-strategy", "exclude-newer"))
	own := metadata.getTable("tool", "uv")
	maps.Copy(uv, own)
	indexes := own.getTables("index")
	for _, index := range settings.getTables("index") {
		hides := func(first table) bool {
			return first.getText("name") != "" && first.getText("name") == index.getText("name") || first["default"] == true && index["default"] == true
		}
		if !slices.ContainsFunc(indexes, hides) {
			indexes = append(indexes, index)
		}
	}
	if indexes != nil {
		uv["index"] = indexes
	}
	return table{"project": project, "tool": table{"uv": uv}}.format()
}
