package pyenv

import (
	"fmt"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"
)

// glob returns the names that match a pattern which is relative to a folder.
func (l *Layout) glob(dir, pattern string) []string {
	names, _ := fs.Glob(l.fsys, path.Join(dir, pattern)) // uv reports a bad pattern
	return names
}

// describePackage finds the files of a package with its pyproject.toml. The top of a project also
// has data and results, so only the usual places of code count there.
func (l *Layout) describePackage(dir string, t table) Package {
	project := t.getTable("project")
	documents := slices.Concat([]string{
		"README*", "LICEN[CS]E*", project.getText("readme"), project.getTable("readme").getText("file"), project.getTable("license").getText("file"),
	}, getList[string](project, "license-files"))
	sources := []string{"."}
	if dir == "." {
		module := strings.ReplaceAll(normalizeName(project.getText("name")), "-", "_")
		sources = []string{"src", "csrc", module, "setup.cfg", "MANIFEST.in", "CMakeLists.txt", "Cargo.toml", "Cargo.lock", "requirements*.txt", "VERSION*"}
		backend, setuptools := t.getTable("tool", "uv", "build-backend"), t.getTable("tool", "setuptools")
		sources = slices.Concat(sources, getList[string](backend, "module-name"), []string{backend.getText("module-root")},
			getList[string](setuptools, "packages"), getList[string](t.getTable("tool", "hatch", "build", "targets", "wheel"), "packages"))
		for field := range setuptools.getTable("dynamic") {
			sources = append(sources, getList[string](setuptools.getTable("dynamic", field), "file")...)
		}
		sources = slices.DeleteFunc(sources, func(name string) bool { return path.Clean(name) == "." })
	}
	find := func(patterns []string) (names []string) {
		for _, pattern := range patterns {
			if pattern != "" {
				names = append(names, l.glob(dir, pattern)...)
			}
		}
		slices.Sort(names)
		return slices.Compact(names)
	}
	return Package{Dir: dir, Sources: find(sources), Documents: find(documents)}
}

var separators = regexp.MustCompile(`[-_.]+`)

// normalizeName returns the name of a package as a lock file has it (PEP 503).
func normalizeName(name string) string {
	return separators.ReplaceAllString(strings.ToLower(name), "-")
}

var (
	// option matches a line of a requirements file that begins with an option and its value.
	option = regexp.MustCompile(`^(-[rcfie]|--[a-z-]+)[ \t=]*(\S*)`)
	// requirement matches a path or a name, which may follow "NAME @".
	requirement = regexp.MustCompile(`^(?:[\w.-]+(?:\[.*?\])?[ \t]*@[ \t]*)?([^\s\[;#]+)`)
	archiveName = regexp.MustCompile(`\.(whl|zip|tar\.gz)$`)
)

// addRequirements adds a requirements file, the files that it names, and its local packages. Like
// pip, uv looks for packages in the working directory, and for files beside the naming one.
func (l *Layout) addRequirements(name string) error {
	if slices.Contains(l.Files, name) {
		return nil
	}
	if err := l.addRequired(name); err != nil {
		return err
	}
	text, err := fs.ReadFile(l.fsys, name)
	for line := range strings.Lines(string(text)) {
		flag, value, before := "", strings.TrimSpace(line), len(l.absent)
		if parts := option.FindStringSubmatch(value); parts != nil {
			flag, value = parts[1], parts[2]
		}
		switch flag {
		case "-r", "-c", "--requirement", "--constraint":
			if !strings.Contains(value, "://") {
				err = l.addRequirements(path.Join(path.Dir(name), value))
			}
		case "-f", "--find-links":
			if l.exists(path.Join(path.Dir(name), value)) {
				value = path.Join(path.Dir(name), value)
			}
			l.addIndex(".", value)
		case "-i", "--index-url":
			l.index = value
			fallthrough
		case "--extra-index-url":
			l.addIndex(".", value)
		case "", "-e", "--editable":
			if parts := requirement.FindStringSubmatch(value); parts != nil &&
				(flag != "" || parts[1][0] == '.' || strings.Contains(parts[1], "/") || archiveName.MatchString(parts[1])) {
				l.addDependency(".", parts[1])
			}
		}
		if err != nil {
			return err
		}
		if len(l.absent) > before {
			return fmt.Errorf("%s names %s; want files within the project's folder", name, l.absent[before])
		}
	}
	return err
}
