package job

import (
	"cmp"
	"encoding/json"
	"fmt"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/ringleader-dev/ringleader/job/internal/check"
)

// Inline is the value of what.program.environment with which the program's own file names its
// packages (PEP 723).
const Inline = "inline"

// maxPatterns is the length that what.program.include can have.
const maxPatterns = 100

// Patterns are names or glob patterns. The text has one in each line, so that jobs stay comparable.
type Patterns string

// List returns the patterns.
func (p Patterns) List() []string {
	if p == "" {
		return nil
	}
	return strings.Split(string(p), "\n")
}

// MarshalJSON writes a list of texts.
func (p Patterns) MarshalJSON() ([]byte, error) { return json.Marshal(p.List()) }

// UnmarshalJSON reads what MarshalJSON writes.
func (p *Patterns) UnmarshalJSON(text []byte) error {
	var list []string
	if err := json.Unmarshal(text, &list); err != nil {
		return fmt.Errorf("read patterns: %w", err)
	}
	*p = Patterns(strings.Join(list, "\n"))
	return nil
}

// mergeNode replaces p by a YAML list, or by one pattern.
func (p *Patterns) mergeNode(n *yaml.Node) error {
	items := []*yaml.Node{n}
	if n.Kind == yaml.SequenceNode {
		items = n.Content
	}
	var list []string
	for _, item := range items {
		if item.Kind != yaml.ScalarNode || item.Tag == "!!null" || !check.IsPrintable(item.Value) {
			return fmt.Errorf(`has %s; want a list of names, as in [configs, "*.json"]`, describeNode(item))
		}
		list = append(list, item.Value)
	}
	*p = Patterns(strings.Join(list, "\n"))
	return nil
}

// HasProject tells whether a folder belongs to the program: in place, or as an archive.
func (p *Program) HasProject() bool { return p.Project != "" || p.Archive != "" }

// WorkingDirectory returns the folder in which the program runs, or "" for its worker's. A script
// has a Directory without asking for one, so its project comes first.
func (p *Program) WorkingDirectory() string {
	if p.Script {
		return cmp.Or(p.Project, p.Directory)
	}
	return cmp.Or(p.Directory, p.Project)
}

// NameFile returns the name of a file in objections: its path from the program's folder, unless the
// absolute one is shorter.
func (p *Program) NameFile(file string) string {
	if relative, err := filepath.Rel(filepath.Dir(p.File), file); err == nil && len(relative) < len(file) {
		return relative
	}
	return file
}

// resolvePlaces puts the program's paths below dir, and gives it a project if a field needs one.
func (p *Program) resolvePlaces(dir string) {
	if p.Archive != "" {
		return
	}
	p.File, p.Project = resolvePlace(dir, p.File), resolvePlace(dir, p.Project)
	p.Directory = resolvePlace(dir, p.Directory)
	if p.Project == "" && (p.Include != "" || p.Environment != "" && p.Environment != Inline) {
		p.Project = filepath.Dir(p.File)
	}
}

// checkProject checks the fields that say what travels with a program.
func (c *checker) checkProject(p *Program) {
	name, err := filepath.Rel(p.Project, p.File)
	switch {
	case len(p.Archive) > 4096 || !check.IsPrintable(p.Archive) || p.Archive != "" && p.Project != "":
		c.AddError("what.program.archive", "is %q; want no value: submitting the job fills it in", check.ClipText(p.Archive))
	case p.HasProject() && (err != nil || !filepath.IsLocal(name)):
		c.AddError("what.program.project", "is %q; want a folder that contains %q", check.ClipText(p.Project), check.ClipText(p.File))
	}
	patterns := p.Include.List()
	if len(patterns) > maxPatterns {
		c.AddError("what.program.include", "has %d names; want at most %d", len(patterns), maxPatterns)
	}
	for _, pattern := range patterns {
		if !filepath.IsLocal(pattern) || !check.IsPrintable(pattern) {
			c.AddError("what.program.include", "has %q; want names within the project's folder, relative to it", check.ClipText(pattern))
		}
	}
	switch e := p.Environment; {
	case e == "", e == Inline:
	case !p.HasProject(): // a worker would look for the file on its own disk
		c.AddError("what.program.environment", "is %q, and the job has no project; want what.program.project, or %s",
			check.ClipText(e), Inline)
	case e == "uv.lock", e == "pyproject.toml", path.Clean(e) == name+".lock":
	case !filepath.IsLocal(e) || !check.IsPrintable(e) || path.Ext(e) != ".txt" && path.Ext(e) != ".in":
		c.AddError("what.program.environment", "is %q; want uv.lock, pyproject.toml, a file such as requirements.txt "+
			"within the project's folder, %s, or the program's lock file %s.lock", check.ClipText(e), Inline, check.ClipText(name))
	}
	c.checkSelection("what.program.extras", p.Extras, p.Environment)
	c.checkSelection("what.program.groups", p.Groups, p.Environment)
}

// pythonName matches the name of an extra or of a dependency group (PEP 508).
var pythonName = regexp.MustCompile(`^[A-Za-z0-9]([\w.-]{0,98}[A-Za-z0-9])?$`)

// checkSelection checks the extras or the dependency groups of an environment.
func (c *checker) checkSelection(field string, selection Patterns, environment string) {
	names := selection.List()
	if len(names) > 0 && environment != "uv.lock" && environment != "pyproject.toml" {
		c.AddError(field, "is given with the environment %q; want uv.lock or pyproject.toml there", check.ClipText(environment))
	}
	if len(names) > maxPatterns {
		c.AddError(field, "has %d names; want at most %d", len(names), maxPatterns)
	} else if i := slices.IndexFunc(names, func(name string) bool { return !pythonName.MatchString(name) }); i >= 0 {
		c.AddError(field, "has %q; want names from pyproject.toml, as in [cpu, train]", check.ClipText(names[i]))
	}
}
