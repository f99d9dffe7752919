package project

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"io"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/ringleader-dev/ringleader/internal/printable"
	"github.com/ringleader-dev/ringleader/job"
)

const (
	maxRead    = 1 << 20 // bytes; a larger file that a program reads is data
	maxMarkers = 200
	indexRoom  = 8 << 20 // of MaxBytes
)

// Usage is what a program has used while it was loaded. All paths are absolute.
type Usage struct {
	Directory string   // the working directory
	Modules   []string // that it imports or may import, and that are not installed
	Siblings  []string // the other modules of the packages in its folder
	Compiled  []string // the code of editable packages with compiled extensions
	Read      []string // other files
	Examined  []string // those of which it has only asked the time or the existence
	Relative  []string // those that it has named from Directory
	Written   []string // its outputs
	Built     []string // those of Written that it has made anew
	Artifacts []string // what libraries compile for themselves; Read, Built and Changed lack these
	// ListedLater names the files in Built whose folder the loading listed after it made them.
	ListedLater []string `json:"listed_later"`
	// Changed has the files that have changed before their first read, and whether a child process
	// was alive at that time.
	Changed   map[string]bool
	ReadsBack bool              `json:"reads_back"` // see Index
	Listed    []string          // folders
	Replaced  map[string][]byte // what it has read in the files that have changed since
	Packages  map[string]Package
	Variables []string // that its own code has read
	Defaulted []string // see Index
}

// Loading describes how a command has opened a program.
type Loading struct {
	Usage
	Program     job.Program
	Selected    *Project // by Program.Project; nil: it has none
	Base        *Copy    // from which it was loaded; nil: from the disk alone
	KeepsBase   bool     // the files of Base stay, even if they are among Written
	Began       time.Time
	ScriptBegan time.Time // when the command started the program as a script; zero: it has not
	Environment []string  // the names of the variables that it has inherited
	// HasSecret reports whether a text contains the value of one of the job's secrets.
	HasSecret func(text string) bool
}

// capture decides for each file whether it is stored, only compared, or left out.
type capture struct {
	*Copy
	loading  *Loading
	git      *repositories
	room     int      // in bytes
	overflow []string // files for which there was no room
	withheld []string // files that are only compared: see repositories.isWithheld
}

// Capture returns the copy of a loaded program's files, and warnings. It refuses nothing: a file
// that cannot be stored stays live. docs/guides/trainer/files.md has the rules as a table.
func Capture(l Loading) (*Copy, []string) {
	c := beginCapture(&l)
	c.git.applyRules(slices.Concat(l.Modules, c.listProjectModules(), []string{c.Main}))
	c.git.findWithheld(slices.Concat(l.Modules, c.git.selectTracked(l.Siblings), c.git.selectTracked(slices.Concat(l.Read, l.Examined))))

	c.addProject(roleModule)
	for _, name := range l.Modules {
		c.addModule(name)
	}
	c.addProject(roleIncluded)
	for _, name := range l.Compiled {
		c.compareFile(name)
	}
	for _, name := range l.Siblings {
		if c.git.isTracked(name) {
			c.storeFile(name, roleModule)
		}
	}
	if l.Base == nil {
		for _, name := range c.git.listMarkers() {
			c.addMarker(name)
		}
	}
	for _, name := range sortByCrowding(l.Read) {
		c.addRead(name)
	}
	for _, name := range l.Examined {
		if _, isOutput := l.Changed[name]; !isOutput && c.git.isTracked(name) && !c.git.isWithheld(name) && !c.isHidden(name) && isSmall(name) {
			c.storeFile(name, roleExamined)
		}
	}
	c.addBuilt()
	c.addPrepared()
	return c.finishCapture()
}

// CaptureTracked is Capture for a program that this machine does not load. The copy has the Python
// files that git tracks below the program's folder, and the data of their packages.
func CaptureTracked(program job.Program, now time.Time) (*Copy, []string) {
	l := Loading{Program: program, Began: now, HasSecret: func(string) bool { return false }}
	c := beginCapture(&l)
	if err := cmp.Or(c.git.own.refusal, c.git.own.failure); err != nil {
		return c.Copy, []string{WarnOfUnstored(fmt.Sprintf("git cannot say which of them it tracks (%s)", summarizeFailure(err)))}
	}
	names := slices.DeleteFunc(c.git.listTrackedBelow(path.Dir(program.File)), func(name string) bool {
		return path.Ext(name) != ".py" && !c.isPackageData(name) || c.isHidden(name) || !c.git.isTracked(name)
	})
	c.git.findWithheld(names)
	for _, name := range sortByCrowding(names) {
		if path.Ext(name) == ".py" {
			c.storeFile(name, roleModule)
		}
	}
	for _, name := range sortByCrowding(names) {
		c.addRead(name)
	}
	return c.finishCapture()
}

// isPackageData reports whether a file lies in a package below the program's folder.
func (c *capture) isPackageData(name string) bool {
	folder := path.Dir(name)
	return folder != path.Dir(c.Main) && (c.git.isTracked(folder+"/__init__.py") || c.isPackageData(folder))
}

func beginCapture(l *Loading) *capture {
	c := &capture{Copy: beginCopy(l), loading: l, git: newRepositories(l.Program.File)}
	c.findOutputs()
	if !l.KeepsBase {
		c.dropOutputs()
	}
	_, size := c.Files().Size()
	c.room = MaxBytes - indexRoom - int(size)
	return c
}

func (c *capture) finishCapture() (*Copy, []string) {
	c.completeIndex()
	c.Record.Count = len(c.files)
	if c.loading.Base == nil {
		c.Record.Commit, c.Record.Dirty = c.git.readState(slices.Collect(maps.Keys(c.files)))
	}
	return c.Copy, c.listWarnings()
}

// beginCopy returns a copy with the files of the base, or else with the program's own file.
func beginCopy(l *Loading) *Copy {
	c := &Copy{files: map[string]file{}}
	if l.Base != nil {
		*c = *l.Base
		c.files = maps.Clone(c.files)
		c.untracked = slices.Clone(c.untracked)
	} else {
		c.Main = l.Program.File
		c.Root = path.Dir(c.Main)
		if real, err := filepath.EvalSymlinks(c.Root); err == nil && real != c.Root {
			c.Link, c.LinkTarget = FindMove(c.Root, real)
		}
		c.files[c.Main] = newFile([]byte(l.Program.Source), 0)
		c.Record.StoredMs = l.Began.UnixMilli()
	}
	c.Directory = cmp.Or(c.Directory, c.nameFile(l.Directory))
	c.Roles = maps.Collect(maps.All(c.Roles)) // unlike maps.Clone, it never returns nil
	c.Compared = maps.Collect(maps.All(c.Compared))
	c.Built = maps.Collect(maps.All(c.Built))
	c.Made = maps.Collect(maps.All(c.Made))
	c.Packages = maps.Collect(maps.All(c.Packages))
	c.Listings = maps.Collect(maps.All(c.Listings))
	c.Roles[c.Main] = roleMain
	c.artifacts, c.changedMs = nil, map[string]int64{}
	for _, name := range l.Artifacts {
		c.artifacts = append(c.artifacts, c.nameFile(name))
	}
	return c
}

// nameFile returns the path under which the index has a file.
func (x *Index) nameFile(name string) string {
	if !isBelow(name, x.LinkTarget) {
		return name
	}
	viaLink := path.Join(x.Link, name[len(x.LinkTarget):])
	if resolveLinks(viaLink) != resolveLinks(name) {
		return name
	}
	return viaLink
}

func (c *capture) listProjectModules() (names []string) {
	if l := c.loading; l.Selected != nil {
		for _, relative := range l.Selected.listNames() {
			if path.Ext(relative) == ".py" {
				names = append(names, path.Join(l.Program.Project, relative))
			}
		}
	}
	return names
}

// addProject adds the files with one role of those that project and include select.
func (c *capture) addProject(role Role) {
	l := c.loading
	if l.Selected == nil || l.Base != nil {
		return
	}
	written := map[string]bool{}
	for _, name := range l.Written {
		written[c.nameFile(name)] = true
	}
	if role == roleModule {
		c.Project = l.Program.Project
	}
	for _, relative := range l.Selected.listNames() {
		name := path.Join(l.Program.Project, relative)
		if isModule := path.Ext(name) == ".py"; isModule != (role == roleModule) || name == c.Main {
			continue
		}
		if !written[name] && (role == roleIncluded || !c.git.mayHideSecret(name)) {
			c.storeContent(name, l.Selected.files[relative], role)
		}
		if c.Roles[name] == "" {
			c.Project = ""
		}
	}
}

func (c *capture) addModule(name string) {
	switch {
	case c.git.isTracked(name):
		c.storeFile(name, roleModule)
	case c.isHidden(name):
	case c.git.mayIgnore(name):
		c.compareFile(name)
	default:
		c.storeFile(name, roleModule)
	}
}

// addMarker stores only that a hidden file exists, since even a comment may hold a credential.
func (c *capture) addMarker(name string) {
	role := roleMarker
	if info, err := os.Stat(name); err == nil && info.Size() == 0 && slices.Contains(c.loading.Read, name) {
		role = roleRead
	}
	c.storeContent(c.nameFile(name), newFile(nil, 0), role)
}

func (c *capture) addRead(name string) {
	if c.isHidden(name) {
		return
	}
	if len(c.overflow) > 0 && len(c.Compared) >= MaxFiles {
		c.overflow = append(c.overflow, name)
		return
	}
	if _, isReplaced := c.loading.Replaced[name]; !isReplaced && !isSmall(name) {
		return
	}
	if c.git.isTracked(name) {
		c.storeFile(name, roleRead)
	} else if c.isNear(c.nameFile(name)) {
		c.compareFile(name)
	}
}

func isSmall(name string) bool {
	info, err := os.Stat(name)
	return err == nil && info.Mode().IsRegular() && info.Size() <= maxRead
}

// isHidden does not count hidden folders that contain the program.
func (c *capture) isHidden(name string) bool {
	name = c.nameFile(name)
	return isHidden(name[len(findCommonFolder(path.Dir(c.Main), name)):])
}

// isNear reports whether a file belongs to the user's work, and not to the system.
func (c *capture) isNear(name string) bool {
	folders := []string{path.Dir(c.Main), c.Directory, c.nameFile(c.git.own.top)}
	for _, p := range c.loading.Packages {
		folders = append(folders, p.Places...)
	}
	return slices.ContainsFunc(folders, func(folder string) bool {
		return path.Dir(name) == folder || folder != "/" && isBelow(name, folder)
	})
}

// isNew reports whether the index lacks a path, and may have it.
func (c *capture) isNew(name string) bool {
	return c.Roles[name] == "" && c.Compared[name] == "" && checkName(name[1:]) == nil && !c.loading.HasSecret(name)
}

func (c *capture) storeFile(name string, role Role) {
	if !c.isNew(c.nameFile(name)) {
		return
	}
	content, err := c.loading.readFile(name)
	if err != nil {
		return // the program cannot read it either
	}
	if c.git.isWithheld(name) && !c.git.hasContent(name, content) {
		c.withheld = append(c.withheld, c.nameFile(name))
		c.compareFile(name)
		return
	}
	var mode os.FileMode
	if info, err := os.Stat(name); err == nil {
		mode = info.Mode()
		c.changedMs[c.nameFile(name)] = max(readCtime(info).UnixMilli(), c.findPlacedMs(c.nameFile(name)))
	}
	c.storeContent(c.nameFile(name), newFile(content, mode), role)
}

func readCtime(info os.FileInfo) time.Time {
	return time.Unix(info.Sys().(*syscall.Stat_t).Ctim.Unix())
}

// findPlacedMs returns when a link was last made, or a folder renamed, on the way from the program
// to a file. Neither changes the file's own ctime.
func (c *capture) findPlacedMs(name string) (ms int64) {
	for top := findCommonFolder(path.Dir(c.Main), name); len(name) > max(len(top), 1); name = path.Dir(name) {
		// A new entry, such as a cache, gives a folder equal times.
		if info, err := os.Lstat(name); err == nil && !(info.IsDir() && readCtime(info).Equal(info.ModTime())) {
			ms = max(ms, readCtime(info).UnixMilli())
		}
	}
	return ms
}

// readFile returns a file as the program has read it.
func (u *Usage) readFile(name string) ([]byte, error) {
	if content, isReplaced := u.Replaced[name]; isReplaced {
		return content, nil
	}
	return os.ReadFile(name)
}

func (c *capture) storeContent(name string, f file, role Role) {
	switch {
	case !c.isNew(name):
	case len(c.files) >= MaxFiles-1 || len(f.content) > c.room: // the index is a file too
		c.overflow = append(c.overflow, name)
		if len(c.Compared) < MaxFiles {
			c.Compared[name] = fmt.Sprintf("%x", f.sum)
		}
	default:
		c.room -= len(f.content)
		c.files[name] = f
		c.Roles[name] = role
		if c.git.own.isClone && c.git.own.refusal == nil && !c.git.isTracked(name) {
			c.untracked = append(c.untracked, name)
		}
		c.Root = findCommonFolder(c.Root, name)
	}
}

func (c *capture) compareFile(name string) {
	content, isReplaced := c.loading.Replaced[name]
	if name = c.nameFile(name); len(c.Compared) >= MaxFiles || !c.isNew(name) {
		return
	}
	if isReplaced {
		c.Compared[name] = fmt.Sprintf("%x", sha256.Sum256(content))
	} else if sum := hashFile(name); sum != "" {
		c.Compared[name] = sum
	}
}

// hashFile returns the SHA-256 of a regular file in hex, or "" if it cannot be read.
func hashFile(name string) string {
	if info, err := os.Stat(name); err != nil || !info.Mode().IsRegular() {
		return ""
	}
	f, err := os.Open(name)
	if err != nil {
		return ""
	}
	defer f.Close()
	h := sha256.New()
	if _, err := io.Copy(h, f); err != nil {
		return ""
	}
	return fmt.Sprintf("%x", h.Sum(nil))
}

func (c *capture) listWarnings() (warnings []string) {
	if err := c.git.findFailure(); err != nil && (len(c.Compared) > 0 || c.loading.Selected != nil) {
		warnings = append(warnings, WarnOfUnstored(fmt.Sprintf("git cannot say which of them may hold credentials (%v)", err)))
	}
	if repo := c.git.findRefused(); repo != nil && (c.HasFurtherFiles() || len(c.Compared) > 0) {
		warnings = append(warnings, printable.Escape(fmt.Sprintf("git refuses %s (%s), so the job stores no configuration from there, "+
			"and all modules that git does not ignore; its skip flags, such as skip-worktree, are unknown. "+
			"If you trust the repository, add it to git's safe.directory", repo.top, summarizeFailure(repo.refusal))))
	}
	if len(c.withheld) > 0 {
		warnings = append(warnings, WarnOfUnstored("git has a skip flag or a filter for "+quoteSome(c.shortenNames(c.withheld))))
	}
	if len(c.overflow) > 0 {
		warnings = append(warnings, WarnOfUnstored(fmt.Sprintf("the limit of %d files and %d MiB leaves no room for %s",
			MaxFiles, MaxBytes>>20, quoteSome(c.shortenNames(c.overflow)))))
	}
	return warnings
}

// findCommonFolder returns the innermost folder at or above a folder that contains a file.
func findCommonFolder(folder, name string) string {
	for folder != "/" && !isBelow(name, folder) {
		folder = path.Dir(folder)
	}
	return folder
}

// sortByCrowding puts first the files that have few others like them, so that a limit drops data
// before configuration. A file's crowd is the product of the branches on the way to it, where its
// extension counts as one more folder.
func sortByCrowding(names []string) []string {
	locate := func(name string) string { return path.Join(path.Dir(name), "*"+path.Ext(name), path.Base(name)) }
	parent := func(node string) string { return node[:max(0, strings.LastIndexByte(node, '/'))] }
	seen := map[string]bool{}
	branches := map[string]float64{}
	for _, name := range names {
		for node := locate(name); node != "" && !seen[node]; node = parent(node) {
			seen[node] = true
			branches[parent(node)]++
		}
	}
	crowds := map[string]float64{}
	for _, name := range names {
		crowd := 1.0
		for node := locate(name); node != ""; node = parent(node) {
			crowd *= branches[parent(node)]
		}
		crowds[name] = crowd
	}
	return slices.SortedFunc(slices.Values(names), func(a, b string) int {
		return cmp.Or(cmp.Compare(crowds[a], crowds[b]), cmp.Compare(a, b))
	})
}
