package pyenv

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/job"
)

const (
	lockFile    = "uv.lock"
	projectFile = "pyproject.toml"
	versionFile = ".python-version"
)

// Recipe is all that a build gets, so equal recipes give equal environments.
type Recipe struct {
	Python   string // the interpreter to build on; empty: uv chooses one
	Packages string // what Cache.Resolve has returned

	main  string // uv.lock, pyproject.toml, or a requirements file
	files map[string][]byte
}

// otherFile matches a line of a requirements file that names another one, or a wheel.
var otherFile = regexp.MustCompile(`(?m)^\s*(?:(?:-r|-c|--requirement|--constraint)[ =]*(\S+)|([\w./+-]+\.whl)\b)`)

// ownPackage matches a line of a requirements file that installs the project.
var ownPackage = regexp.MustCompile(`(?m)^[ \t]*((-e|--editable)[ =]*)?\./?(\[.*\])?[ \t\r]*$`)

// ListFiles returns the files of a project that define an environment, which is a value of
// what.program.environment.
func ListFiles(project fs.FS, environment string) (names []string, err error) {
	switch environment {
	case "", job.Inline:
		return nil, nil
	case lockFile:
		names = []string{lockFile, projectFile}
	default:
		names = []string{path.Clean(environment)}
	}
	for i := 0; i < len(names); i++ {
		if !fs.ValidPath(names[i]) {
			return nil, fmt.Errorf("%s names %s; want files within the project's folder", environment, names[i])
		}
		if _, err := fs.Stat(project, names[i]); err != nil {
			return nil, fmt.Errorf("%s: %w; want this file in the project's folder", names[i], errors.Unwrap(err))
		}
		if ext := path.Ext(names[i]); ext != ".txt" && ext != ".in" {
			continue
		}
		text, err := fs.ReadFile(project, names[i])
		if err != nil {
			return nil, err
		}
		if line := ownPackage.Find(text); line != nil {
			return nil, fmt.Errorf("%s has the line %q, and the project itself is not installed; "+
				"want its dependencies there, or %s", names[i], bytes.TrimSpace(line), projectFile)
		}
		for _, line := range otherFile.FindAllStringSubmatch(string(text), -1) {
			name := line[2] // like pip, uv looks for a wheel in the working directory
			if line[1] != "" {
				name = path.Join(path.Dir(names[i]), line[1])
			}
			if name = path.Clean(name); !strings.Contains(line[1], "://") && !slices.Contains(names, name) {
				names = append(names, name)
			}
		}
	}
	if _, err := fs.Stat(project, versionFile); err == nil {
		names = append(names, versionFile)
	}
	return names, nil
}

// MayDefine tells whether ListFiles can return a name, or a file in the folder NAME/.
func MayDefine(name string) bool {
	return strings.HasSuffix(name, "/") || slices.Contains([]string{".txt", ".in", ".whl", ".toml", ".lock", versionFile}, path.Ext(name))
}

// HasSameMetadata tells whether two scripts ask for the same packages.
func HasSameMetadata(a, b string) bool {
	a, _ = convertScript(a) // empty without metadata
	b, _ = convertScript(b)
	return a == b
}

// ReadRecipe returns the recipe of a program's environment, with the files in its project.
func ReadRecipe(project fs.FS, program job.Program, python string) (Recipe, error) {
	r := Recipe{Python: python, Packages: program.Packages, main: path.Clean(program.Environment), files: map[string][]byte{}}
	if program.Environment == job.Inline {
		text, err := convertScript(program.Source)
		r.main, r.files[projectFile] = projectFile, []byte(text)
		return r, err
	}
	names, err := ListFiles(project, program.Environment)
	for _, name := range names {
		if r.files[name], err = fs.ReadFile(project, name); err != nil {
			break
		}
	}
	return r, err
}

// convertScript returns the inline metadata of a script as a pyproject.toml, which has the same
// keys in its table "project". The form is that of PEP 723.
func convertScript(source string) (string, error) {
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
	return "[project]\nname = \"script\"\nversion = \"0\"\n" + strings.Join(block[:end], "\n") + "\n", nil
}

// IsResolved tells whether the recipe fixes the version of each package.
func (r Recipe) IsResolved() bool { return r.main == lockFile || r.Packages != "" }

// hashRecipe returns the name of the recipe's environment in a cache.
func (r Recipe) hashRecipe() string {
	h := sha256.New()
	fmt.Fprintf(h, "%q %q %q", r.Python, r.Packages, r.main)
	for _, name := range slices.Sorted(maps.Keys(r.files)) {
		fmt.Fprintf(h, " %q %x", name, sha256.Sum256(r.files[name]))
	}
	return fmt.Sprintf("%x", h.Sum(nil)[:16])
}
