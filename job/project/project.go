// Package project has the files that travel with a job's program: it selects them in a folder or in
// an upload, packs and unpacks them, and names those that have changed. A Project is what a job
// file selects, and a Copy is what a loaded program has used. See projects.md and files.md in
// docs/guides/trainer.
package project

import (
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/job"
)

// Limits of a project.
const (
	MaxBytes = 100 << 20 // of the content of all files
	MaxFiles = 10_000
)

// Project is a set of files in memory.
type Project struct {
	Notes []string // what the user should know about files that were left out
	// Left has what stays in the folder. A folder from which nothing travels is one name that ends
	// in a slash. Hidden files and environments are not listed.
	Left []Left

	files map[string]file // by the path below the project's folder, with slashes
	main  string          // the program's file, if the project was selected for a job
	kinds map[string]kind // likewise
}

// kind says how a file counts in job.Program.Files.
type kind int

const (
	code kind = iota // the job file selects it
	// uv finds it. Such files have lines of their own, so that the hashes of folders do not depend
	// on what a version of Ringleader knows about uv.
	found
	document // only a build reads it, so it does not count
)

type file struct {
	content    []byte
	executable bool
	sum        [sha256.Size]byte
}

func newFile(content []byte, mode fs.FileMode) file {
	return file{content, mode&0o100 != 0, sha256.Sum256(content)}
}

func (f file) mode() fs.FileMode {
	if f.executable {
		return 0o755
	}
	return 0o644
}

func (p *Project) listNames() []string { return slices.Sorted(maps.Keys(p.files)) }

// Size returns the number of files, and the bytes of their content.
func (p *Project) Size() (files int, bytes int64) {
	for _, f := range p.files {
		bytes += int64(len(f.content))
	}
	return len(p.files), bytes
}

// ListFiles yields the name and the size in bytes of each file, sorted by name.
func (p *Project) ListFiles() iter.Seq2[string, int] {
	return func(yield func(string, int) bool) {
		for _, name := range p.listNames() {
			if !yield(name, len(p.files[name].content)) {
				return
			}
		}
	}
}

// Digest returns the SHA-256, in hex, of the names, modes and hashes of the files. It does not
// depend on how they were packed.
func (p *Project) Digest() string {
	h := sha256.New()
	for _, name := range p.listNames() {
		fmt.Fprintf(h, "%x %o %s\n", p.files[name].sum, p.files[name].mode(), name)
	}
	return fmt.Sprintf("%x", h.Sum(nil))
}

// Describe fills in the text of a program, unless it has one, and the hashes of the other files.
// The project was selected for this program.
func (p *Project) Describe(program *job.Program) {
	if program.Source == "" {
		program.Source = string(p.files[p.main].content)
	}
	hashes := map[kind]map[string]string{code: {}, found: {}, document: {}}
	for name, f := range p.files {
		if name != p.main {
			hashes[p.kinds[name]][name] = fmt.Sprintf("%x", f.sum)
		}
	}
	program.Files = ListHashes(hashes[code], path.Dir(p.main)) + listFound(hashes[found], path.Dir(p.main))
}

// Sources returns the content of the files by name, without the program's own file.
func (p *Project) Sources() map[string][]byte {
	sources := map[string][]byte{}
	for name, f := range p.files {
		if name != p.main {
			sources[name] = f.content
		}
	}
	return sources
}

// Attach is Describe, and makes the program refer to the archive at a URL instead of its folder.
func (p *Project) Attach(program *job.Program, url string) {
	p.Describe(program)
	program.File, program.Project, program.Archive = p.main, "", url
}

// Unpack writes the files into an empty folder, as files of the folder's owner.
func (p *Project) Unpack(dir string) (err error) {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return fmt.Errorf("unpack the project: %w", err)
	}
	defer root.Close()
	for name, f := range p.files {
		if err := errors.Join(root.MkdirAll(path.Dir(name), 0o755), root.WriteFile(name, f.content, f.mode())); err != nil {
			return fmt.Errorf("unpack the project: %w", err)
		}
	}
	return nil
}

// UnpackNew writes the files into a new folder, whole or not at all.
func (p *Project) UnpackNew(dir string) error {
	dir = filepath.Clean(dir)
	unfinished := filepath.Join(filepath.Dir(dir), ".unfinished-"+rand.Text())
	err := os.MkdirAll(unfinished, 0o777)
	if err == nil {
		err = p.Unpack(unfinished)
	}
	if err == nil {
		err = os.Rename(unfinished, dir)
	}
	return errors.Join(err, os.RemoveAll(unfinished))
}

// checkName refuses a name that could lead out of a folder, or that no list could show.
func checkName(name string) error {
	if !fs.ValidPath(name) || !filepath.IsLocal(name) || strings.ContainsAny(name, "\\\n\r\x00") {
		return fmt.Errorf("has the name %q; want names below the project's folder, in UTF-8, without .. and backslashes", name)
	}
	return nil
}
