// Package repo checks the source tree against the rules of the project. The tests apply all rules
// to this repository, and each rule to small trees in memory that break it.
//
// The package parses files itself and does not use the go command, so that files with build tags
// (worker/device/cuda) are checked too.
package repo

import (
	"bytes"
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// module is the import path of this repository.
const module = "github.com/ringleader-dev/ringleader"

// notSource are folders of built or downloaded files.
var notSource = []string{".git", ".cache", "bin", "demo-run", "node_modules"}

// maxText is the largest size of a source file. Larger files are data.
const maxText = 1 << 20

// Tree is the source of a repository.
type Tree struct {
	Files    []*File    // all text files, by path
	Packages []*Package // of the root module, by folder
	Others   []string   // paths of pictures, archives and large files
}

// File is one text file.
type File struct {
	Path      string // slash-separated, from the root
	Text      []byte
	Generated bool // has the header of https://go.dev/s/generatedcode

	Syntax *ast.File // nil unless the file is Go code of the root module and outside of testdata
	fset   *token.FileSet
}

// Package has the Go files of a folder, with all build tags.
type Package struct {
	Dir   string // from the root; "." is the root package
	Code  []*File
	Tests []*File
}

var generated = regexp.MustCompile(`(?m)^(//|#) Code generated .* DO NOT EDIT\.$`)

// Load reads a tree. The error names the file that could not be read or parsed.
func Load(root fs.FS) (*Tree, error) {
	t := &Tree{}
	err := fs.WalkDir(root, ".", func(name string, d fs.DirEntry, err error) error {
		switch {
		case errors.Is(err, fs.ErrNotExist):
			return nil // an editor removed a temporary file
		case err != nil:
			return err
		case d.IsDir() && slices.Contains(notSource, name):
			return fs.SkipDir
		case !d.Type().IsRegular():
			return nil
		}
		return t.addFile(root, name)
	})
	if err != nil {
		return nil, fmt.Errorf("load source tree: %w", err)
	}
	return t, t.parsePackages()
}

func (t *Tree) addFile(root fs.FS, name string) error {
	text, err := fs.ReadFile(root, name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	if len(text) <= maxText && !bytes.Contains(text, []byte{0}) {
		t.Files = append(t.Files, &File{Path: name, Text: text, Generated: isGenerated(text)})
	} else {
		t.Others = append(t.Others, name)
	}
	return nil
}

func isGenerated(text []byte) bool {
	return bytes.Contains(text, []byte("Code generated")) && generated.Match(text)
}

// parsePackages parses the Go files and groups them into packages.
func (t *Tree) parsePackages() error {
	fset := token.NewFileSet()
	packages := map[string]*Package{}
	for _, f := range t.Files {
		if path.Ext(f.Path) != ".go" || t.isForeign(f.Path) {
			continue
		}
		syntax, err := parser.ParseFile(fset, f.Path, f.Text, parser.ParseComments|parser.SkipObjectResolution)
		if err != nil {
			return fmt.Errorf("parse source tree: %w", err)
		}
		f.Syntax, f.fset = syntax, fset
		dir := path.Dir(f.Path)
		p := packages[dir]
		if p == nil {
			p = &Package{Dir: dir}
			packages[dir] = p
			t.Packages = append(t.Packages, p)
		}
		if strings.HasSuffix(f.Path, "_test.go") {
			p.Tests = append(p.Tests, f)
		} else {
			p.Code = append(p.Code, f)
		}
	}
	return nil
}

// isForeign tells whether a file belongs to another module or to test data. The rules do not apply
// there.
func (t *Tree) isForeign(name string) bool {
	for dir := path.Dir(name); dir != "."; dir = path.Dir(dir) {
		if path.Base(dir) == "testdata" || t.hasFile(dir+"/go.mod") {
			return true
		}
	}
	return false
}

func (t *Tree) hasFile(name string) bool {
	return slices.ContainsFunc(t.Files, func(f *File) bool { return f.Path == name })
}

// positionOf returns the position of a node for a message.
func (f *File) positionOf(n ast.Node) string {
	return fmt.Sprintf("%s:%d", f.Path, f.fset.Position(n.Pos()).Line)
}

// importSpecs returns the imports of a file by path.
func (f *File) importSpecs() map[string]*ast.ImportSpec {
	specs := map[string]*ast.ImportSpec{}
	for _, s := range f.Syntax.Imports {
		if p, err := strconv.Unquote(s.Path.Value); err == nil {
			specs[p] = s
		}
	}
	return specs
}

// findUses finds references to names of an imported package, such as time.Sleep.
func (f *File) findUses(importPath string, names ...string) []ast.Node {
	spec, ok := f.importSpecs()[importPath]
	if !ok {
		return nil
	}
	local := path.Base(importPath)
	if spec.Name != nil {
		local = spec.Name.Name
	}
	var found []ast.Node
	ast.Inspect(f.Syntax, func(n ast.Node) bool {
		sel, ok := n.(*ast.SelectorExpr)
		if !ok {
			return true
		}
		if x, ok := sel.X.(*ast.Ident); ok && x.Name == local && slices.Contains(names, sel.Sel.Name) {
			found = append(found, n)
		}
		return true
	})
	return found
}
