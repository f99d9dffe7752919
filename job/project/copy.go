package project

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path"
	"path/filepath"
	"strings"
	"time"

	"github.com/ringleader-dev/ringleader/internal/object"
	"github.com/ringleader-dev/ringleader/job"
)

// indexName is the file in which a Copy keeps its Index. Hidden files with content are never
// stored, so none of the user's has this name.
const indexName = ".ringleader-files.json"

// Role says why a file is stored, which decides when a program reads the copy.
type Role string

// The first three always come from the copy. The others do except in hooks and evaluations.
const (
	roleMain     Role = "main"
	roleModule   Role = "module"
	roleIncluded Role = "included"
	roleRead     Role = "read"
	roleExamined Role = "examined" // the loading has not read it, as if it had a cache of it
	roleMarker   Role = "marker"   // stands in for a hidden file that is missing, and is empty
)

// Index says where the files of a Copy came from. Its paths are absolute ones of the submitter's
// machine. It has no times, so that unchanged files give the same archive. usercode/stored.py reads
// it too.
type Index struct {
	Root      string `json:"root"` // the folder at which the names in the archive begin
	Main      string `json:"main"`
	Directory string `json:"directory,omitempty"` // the working directory; empty: not loaded
	Project   string `json:"project,omitempty"`   // what.program.project, if all of it is stored
	// If the path of Main leads through a link, the program may reach a file on both ways. The
	// index then has the paths below Link.
	Link       string `json:"link,omitempty"`
	LinkTarget string `json:"link_target,omitempty"`

	Roles    map[string]Role   `json:"roles"`
	Compared map[string]string `json:"compared,omitempty"` // SHA-256 of files that are not stored
	// Built is Compared for the files that the loading has made, or has found without reading
	// them. A worker may make others, but must not read those of an earlier job or go without one.
	Built map[string]string `json:"built,omitempty"`
	// Made has an entry for each file in Built that the loading created. The value is true if the
	// loading may have found the file again by listing its folder.
	Made       map[string]bool    `json:"made,omitempty"`
	HasOutputs bool               `json:"has_outputs,omitempty"` // the loading wrote a file
	ReadsBack  bool               `json:"reads_back,omitempty"`  // and used or removed it
	Relative   []string           `json:"relative,omitempty"`    // files named from Directory
	Packages   map[string]Package `json:"packages,omitempty"`    // by name
	// Prepared names the files in Compared that a script has made earlier in the same command. The
	// script runs before the loading, which therefore finds its caches ready.
	Prepared []string `json:"prepared,omitempty"`
	// Listings has the stored files of listed folders, in the order of the disk.
	Listings map[string][]string `json:"listings,omitempty"`
	// Landmarks are unstored paths by whose existence programs find the top of their repository.
	Landmarks []string `json:"landmarks,omitempty"`
	Variables []string `json:"variables,omitempty"` // names that the submitter had set
	// Defaulted names the variables whose value was the same as the program's own default.
	Defaulted []string `json:"defaulted,omitempty"`
}

// Package is a top-level module or package that is not installed.
type Package struct {
	Places []string `json:"places"` // its file or its folders
	Loaded bool     `json:"loaded"` // the loading has imported it, and no other of its name
	Hash   string   `json:"hash"`   // see Import; empty below the program's folder
}

// Copy holds the files with which a program was opened. Its archive has the format of a project.
type Copy struct {
	Index
	Record job.StoredFiles
	// Written names the files that the run of the copy has written, if its reader has looked.
	Written []string

	files     map[string]file // by absolute path
	untracked []string        // the stored files that git does not track, if they come from a clone
	artifacts []string        // see Usage; only the process that has captured the copy knows them
	// changedMs says when the files that this process has stored were last changed or put in place.
	changedMs map[string]int64
}

// Files returns the user's files, with names that begin at Root.
func (c *Copy) Files() *Project {
	p := &Project{files: map[string]file{}}
	for name, f := range c.files {
		p.files[strings.TrimPrefix(name[len(c.Root):], "/")] = f
	}
	return p
}

// HasFurtherFiles reports whether the copy has more than the program's own file.
func (c *Copy) HasFurtherFiles() bool { return len(c.files) > 1 }

// Archive returns the project that stands for the copy in a store.
func (c *Copy) Archive() *Project {
	p := c.Files()
	text, _ := json.Marshal(c.Index) // its types have no errors
	p.files[indexName] = newFile(text, 0)
	return p
}

// DropIndex leaves only the user's files in what Archive has returned.
func (p *Project) DropIndex() { delete(p.files, indexName) }

// ReadCopy reads a packed Copy.Archive, and compares it with the digest in the record's URL.
func ReadCopy(r io.Reader, record job.StoredFiles) (*Copy, error) {
	p, err := Read(r, path.Base(record.Archive))
	if err != nil {
		return nil, err
	}
	c := &Copy{Record: record, files: map[string]file{}}
	if err := json.Unmarshal(p.files[indexName].content, &c.Index); err != nil {
		return nil, fmt.Errorf("read %s: %w", indexName, err)
	}
	if c.Root != path.Clean("/"+c.Root) {
		return nil, fmt.Errorf("read %s: root is %.200q; expected an absolute path", indexName, c.Root)
	}
	p.DropIndex()
	for name, f := range p.files {
		c.files[path.Join(c.Root, name)] = f
	}
	hasSameNames := maps.EqualFunc(c.files, c.Roles, func(file, Role) bool { return true })
	if !hasSameNames || c.Roles[c.Main] != roleMain {
		return nil, fmt.Errorf("read %s: it does not list the files of its archive", indexName)
	}
	return c, nil
}

// Store is the part of checkpoints.Store that holds a copy.
type Store interface {
	Open(ctx context.Context, name string) (io.ReadCloser, error)
	Close()
}

// LoadCopy is ReadCopy for an object in a store.
func LoadCopy(ctx context.Context, store Store, name string, record job.StoredFiles) (*Copy, error) {
	archive, err := store.Open(ctx, name)
	if err != nil {
		return nil, err
	}
	defer archive.Close()
	c, err := ReadCopy(archive, record)
	if err != nil && !object.IsUnread(err) {
		err = fmt.Errorf("%w: %w", object.ErrCorrupt, err)
	}
	return c, err
}

// IsLoss reports whether an error of LoadCopy deserves a warning. A copy with only the program's
// own file is not missed, since the job has that text too.
func IsLoss(record job.StoredFiles, err error) bool {
	return record.Count != 1 || errors.Is(err, object.ErrCorrupt)
}

// FetchCopy is ReadCopy for the URL in a record.
func FetchCopy[S Store](ctx context.Context, open func(context.Context, string) (S, error), record job.StoredFiles) (*Copy, error) {
	folder, name := path.Split(record.Archive)
	store, err := open(ctx, folder)
	if err != nil {
		return nil, err
	}
	defer store.Close()
	return LoadCopy(ctx, store, name, record)
}

// Unpack fills an empty folder. Each file lies at its absolute path below the returned tree.
func (c *Copy) Unpack(dir string) (tree, index string, err error) {
	tree = filepath.Join(dir, "files")
	index = filepath.Join(dir, "index.json")
	root := filepath.Join(tree, c.Root)
	if err := os.MkdirAll(root, 0o755); err != nil {
		return "", "", err
	}
	text, _ := json.Marshal(c.Index) // its types have no errors
	if err := errors.Join(c.Files().Unpack(root), os.WriteFile(index, text, 0o644)); err != nil {
		return "", "", err
	}
	for name := range c.files {
		// The time of the last access stays, or a cleaner of /tmp would remove the file.
		err = cmp.Or(err, os.Chtimes(filepath.Join(tree, name), time.Time{}, c.findTime(name)))
	}
	return tree, index, err
}

// CollectFrom is Collect with the files of a copy. It reads the project's folder if the copy is
// nil, or does not have that project.
func CollectFrom(c *Copy, program job.Program) (*Project, error) {
	if c == nil || c.Project != program.Project {
		return Collect(program)
	}
	inside := &Project{files: map[string]file{}}
	for name, f := range c.files {
		if relative, err := filepath.Rel(c.Project, name); err == nil && filepath.IsLocal(relative) {
			inside.files[relative] = f
		}
	}
	packed, err := inside.Pack()
	if err != nil {
		return nil, err
	}
	archive, err := openArchive(bytes.NewReader(packed))
	if err != nil {
		return nil, err
	}
	return selectFiles(archive, program, nil)
}

// isBelow reports whether a clean, absolute path is a folder, or lies in it.
func isBelow(name, folder string) bool {
	return folder != "" && strings.HasPrefix(name+"/", strings.TrimSuffix(folder, "/")+"/")
}

// FindMove returns the beginnings in which two absolute paths of the same folder differ.
func FindMove(before, after string) (from, to string) {
	for before != "/" && after != "/" && path.Base(before) == path.Base(after) {
		before = path.Dir(before)
		after = path.Dir(after)
	}
	return before, after
}
