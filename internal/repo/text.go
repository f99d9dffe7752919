package repo

import (
	"bytes"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"
)

// checkPackageComments finds packages without a package comment.
func checkPackageComments(t *Tree) []string {
	var found []string
	for _, p := range t.Packages {
		if len(p.Code) == 0 {
			continue
		}
		name := p.Code[0].Syntax.Name.Name
		want := "Package " + name + " "
		if name == "main" {
			want = "Command " + path.Base(p.Dir) + " "
		}
		ok := slices.ContainsFunc(p.Code, func(f *File) bool {
			return strings.HasPrefix(f.Syntax.Doc.Text(), want) || f.Generated
		})
		if !ok {
			found = append(found, fmt.Sprintf("%s: no package comment that begins with %q", p.Dir, want))
		}
	}
	return found
}

const maxLines = 500

// codeExtensions are the extensions of files that people write as code.
var codeExtensions = []string{".go", ".c", ".h", ".cu", ".cuh", ".proto", ".sh", ".sql", ".py", ".js", ".css", ".html"}

func checkSizes(t *Tree) []string {
	var found []string
	for _, f := range t.Files {
		n := bytes.Count(f.Text, []byte("\n"))
		if n > maxLines && !f.Generated && slices.Contains(codeExtensions, path.Ext(f.Path)) {
			found = append(found, fmt.Sprintf("%s: %d lines, want at most %d", f.Path, n, maxLines))
		}
	}
	return found
}

const kernelLaunches = "worker/device/cuda/internal/kernel/kernels.go"

// checkGeneratedHeaders finds generated files without the header of generated code, and other files
// with that header.
func checkGeneratedHeaders(t *Tree) []string {
	var found []string
	for _, f := range t.Files {
		if byName := strings.HasSuffix(f.Path, ".pb.go") || f.Path == kernelLaunches; byName && !f.Generated {
			found = append(found, f.Path+": no header of generated code")
		} else if !byName && f.Generated && path.Ext(f.Path) == ".go" {
			found = append(found, f.Path+": has the header of generated code, but no known generator writes this file")
		}
	}
	return found
}

var homeFolder = regexp.MustCompile(`/home/[a-z]+/`)

// checkPaths finds paths in the home folder of a person.
func checkPaths(t *Tree) []string {
	var found []string
	for _, f := range t.Files {
		for _, at := range homeFolder.FindAllIndex(f.Text, -1) {
			found = append(found, fmt.Sprintf("%s: %q exists only on one machine", positionAt(f, at[0]), f.Text[at[0]:at[1]]))
		}
	}
	return found
}

func positionAt(f *File, offset int) string {
	return fmt.Sprintf("%s:%d", f.Path, 1+bytes.Count(f.Text[:offset], []byte("\n")))
}

var (
	document = regexp.MustCompile(`[A-Za-z0-9_./-]*[A-Za-z0-9_-]\.md\b`)
	link     = regexp.MustCompile(`\]\(([^)#:\s]+)(#[^)]*)?\)`)
	prose    = []string{".go", ".c", ".h", ".cu", ".proto", ".sh", ".md", ".yaml"}
)

// checkReferences finds names of missing documents, and relative links to missing files.
func checkReferences(t *Tree) []string {
	documents := map[string]bool{}
	exists := map[string]bool{}
	for _, f := range t.Files {
		documents[path.Base(f.Path)] = true
		for p := f.Path; p != "."; p = path.Dir(p) {
			exists[p] = true
		}
	}
	for _, name := range t.Others {
		exists[name] = true
	}
	var found []string
	for _, f := range t.Files {
		if !slices.Contains(prose, path.Ext(f.Path)) || f.Generated || strings.HasSuffix(f.Path, "_test.go") {
			continue // tests may invent documents
		}
		for _, at := range findDocuments(f) {
			mention := string(f.Text[at[0]:at[1]])
			name := path.Base(mention)
			if !documents[name] && !strings.HasPrefix(mention, "//") {
				// A mention that begins with // is a part of a URL.
				found = append(found, fmt.Sprintf("%s: mentions %s, which does not exist", positionAt(f, at[0]), name))
			}
		}
		if path.Ext(f.Path) != ".md" {
			continue
		}
		for _, at := range link.FindAllSubmatchIndex(f.Text, -1) {
			to := string(f.Text[at[2]:at[3]])
			if !exists[path.Join(path.Dir(f.Path), to)] {
				found = append(found, fmt.Sprintf("%s: links to %s, which does not exist", positionAt(f, at[2]), to))
			}
		}
	}
	return found
}

func findDocuments(f *File) [][]int {
	if !bytes.Contains(f.Text, []byte(".md")) {
		return nil
	}
	return document.FindAllIndex(f.Text, -1)
}

const (
	maxColumn = 100 // the last column that a comment may reach
	tabWidth  = 4
)

// checkCommentWidth finds // comments that reach beyond maxColumn. A long comment behind code
// belongs above the code.
func checkCommentWidth(t *Tree) []string {
	var found []string
	for _, f := range t.Files {
		if f.Syntax == nil || f.Generated {
			continue
		}
		lines := strings.Split(string(f.Text), "\n")
		for _, group := range f.Syntax.Comments {
			for _, c := range group.List {
				at := f.fset.Position(c.Pos())
				line := lines[at.Line-1]
				width := utf8.RuneCountInString(line) + (tabWidth-1)*strings.Count(line, "\t")
				if strings.HasPrefix(c.Text, "//") && !strings.HasPrefix(c.Text, "//go:") && width > maxColumn {
					found = append(found, fmt.Sprintf("%s:%d: the comment ends in column %d, want at most %d",
						f.Path, at.Line, width, maxColumn))
				}
			}
		}
	}
	return found
}
