package project

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/internal/objection"
	"github.com/ringleader-dev/ringleader/internal/printable"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/job/inputs"
)

// Warnings about a job's files begin with these words.
const (
	filesDiffer   = "the job's files differ"
	filesUnstored = "the job's files are not all stored"
	copyUnusable  = "the job's stored files cannot be used"
)

// WarnOfUnstored returns the warning for a job that has to read some of its files from the disk.
func WarnOfUnstored(cause string) string {
	return filesUnstored + ", so do not edit them while you need the job: " + printable.Escape(cause)
}

// WarnOfUnusable returns the warning for a program that is loaded without its copy.
func WarnOfUnusable(cause string) string {
	return copyUnusable + ", so the program reads the files on disk as they are now: " + printable.Escape(cause)
}

// WarnOfUnreadable is WarnOfUnusable for a copy that could not be read.
func WarnOfUnreadable(url string, err error) string {
	return WarnOfUnusable(fmt.Sprintf("%s is damaged, missing or out of reach (%v)", url, err))
}

// ObjectToEdits returns the objections to continuing a run whose stored files have been edited.
func ObjectToEdits(edited []string, run string) (found []objection.Objection) {
	remedy := AdviseOnEdits(run) + "; to go on with the stored version, use --resume without a job file"
	for _, name := range edited {
		found = append(found, objection.File.ObjectTo(name, "the run was trained with other content", remedy))
	}
	return found
}

// AdviseOnEdits returns the remedy for a file that has changed since a run was trained.
func AdviseOnEdits(run string) string {
	return fmt.Sprintf("to train with today's from the start, use a new --dir or --key and --from-scratch; "+
		"to go on with it, use a new one and `--resume %s --fork`; pass a credential that gets renewed through how.secrets", run)
}

// WordForRun returns the wording of a comparison with the inputs that a run was trained with.
func WordForRun(run string) inputs.Wording {
	return inputs.Wording{
		Than: "the run was trained with", OfData: AdviseOnEdits(run),
		OfValues: "to continue the run, set it as it was; to train with today's value, use a new --dir or --key and --from-scratch",
	}
}

// WarnOfEdits returns the warning for a run that continues with edited files, because its job
// waives them. before and now are the values of what.program.numerics.
func WarnOfEdits(edited []string, before, now string) string {
	gradient := ""
	_, first, _ := strings.Cut(before, " gradient ")
	if !strings.HasSuffix(now, first) {
		gradient = ", and the first gradient has changed too"
	}
	return fmt.Sprintf("%s from those that its checkpoint was trained with (changed: %s)%s. The run continues with today's files; "+
		"--resume without a job file uses those of the checkpoint", filesDiffer, printable.QuoteNames(edited), gradient)
}

// Summarize says in one line what is stored. It returns "" for a program without further files.
func (c *Copy) Summarize() (line string) {
	switch {
	case len(c.Compared) > 0:
		names := c.shortenNames(sortByCrowding(slices.Collect(maps.Keys(c.Compared))))
		line = fmt.Sprintf("stored %d of the program's files with the job; only compared: %s", len(c.files), quoteSome(names))
	case c.HasFurtherFiles():
		line = fmt.Sprintf("stored %d files with the job", len(c.files))
	}
	if len(c.untracked) > 0 {
		line += "; stored although git does not track them: " + quoteSome(c.shortenNames(c.untracked))
	}
	return line
}

// quoteSome keeps a list of names within a line or two.
func quoteSome(names []string) string {
	const named = 6
	if len(names) <= named {
		return printable.QuoteNames(names)
	}
	return fmt.Sprintf("%s and %d more", printable.QuoteNames(names[:named]), len(names)-named)
}

// shortenNames makes paths relative to the program's folder, unless that makes them longer.
func (c *Copy) shortenNames(names []string) (short []string) {
	main := job.Program{File: c.Main}
	for _, name := range names {
		short = append(short, main.NameFile(name))
	}
	return short
}

// hashRecorded returns the SHA-256 of a stored or compared file, or "".
func (c *Copy) hashRecorded(name string) string {
	if f, isStored := c.files[name]; isStored {
		return fmt.Sprintf("%x", f.sum)
	}
	return c.Compared[name]
}

// listRecorded returns the stored and compared files that have content, in order.
func (c *Copy) listRecorded() []string {
	names := slices.AppendSeq(slices.Collect(maps.Keys(c.files)), maps.Keys(c.Compared))
	slices.Sort(names)
	return slices.DeleteFunc(names, func(name string) bool { return c.Roles[name] == roleMarker })
}

// listPlaces returns where a file of c may be for another index, whose project may have moved.
func (c *Copy) listPlaces(name string, other *Index) (places []string) {
	follow := func(from, to string) {
		if relative, err := filepath.Rel(from, name); err == nil && to != "" {
			places = append(places, path.Join(to, relative))
		}
	}
	if name == c.Main {
		return []string{other.Main}
	}
	follow(path.Dir(c.Main), path.Dir(other.Main))
	places = append(places, name)
	follow(c.Directory, other.Directory)
	for key, p := range other.Packages {
		if own := c.Packages[key].Places; len(own) > 0 && len(p.Places) > 0 && own[0] != p.Places[0] && isBelow(name, own[0]) {
			follow(own[0], p.Places[0])
		}
	}
	return places
}

// findCounterpart returns the hash of a file of c in another index, or "".
func (c *Copy) findCounterpart(name string, other *Index, hash func(string) string) string {
	for _, place := range c.listPlaces(name, other) {
		if sum := hash(place); sum != "" {
			return sum
		}
	}
	return ""
}

// ListEdited names the files that differ in a later copy. A file that only one of them has counts
// if the program has read it there, unless a cache has taken the place of an unchanged file, or has
// been built again elsewhere. A new or removed module shows in the code that imports it.
// A copy from version 0.14 may have files of a library's compile cache, which do not count.
func (c *Copy) ListEdited(later *Copy) []string {
	isRebuilt := c.findRebuilt(later)
	hashLater := func(name string) string { return cmp.Or(later.hashRecorded(name), later.Built[name]) }
	edited := slices.DeleteFunc(c.listRecorded(), func(name string) bool {
		if slices.Contains(later.artifacts, name) {
			return true
		}
		sum := c.findCounterpart(name, &later.Index, hashLater)
		if sum == "" && (c.HasOutputs || c.Directory == "") {
			sum = hashFile(name)
		}
		isRead := c.Roles[name] != roleExamined || later.Roles[name] == roleRead
		isModule := path.Ext(name) == ".py" || path.Ext(name) == ".so" && c.Roles[name] == ""
		return sum == c.hashRecorded(name) || sum == "" && (isModule || isRebuilt[name]) || !isRead
	})
	if c.Directory == "" { // see CaptureTracked: c does not know which files the program reads
		return c.shortenNames(edited)
	}
	hasDropped := slices.ContainsFunc(c.listRecorded(), func(name string) bool { return c.findCounterpart(name, &later.Index, hashLater) == "" })
	added := slices.DeleteFunc(later.listRecorded(), func(name string) bool {
		// An old file is first read when its cache is lost. In the place of another one, it counts.
		changedMs, isKnown := later.changedMs[name]
		isOld := isKnown && changedMs < c.Record.StoredMs && !hasDropped
		return isOld || later.Roles[name] != roleRead || later.findCounterpart(name, &c.Index, c.hashRecorded) != ""
	})
	return append(c.shortenNames(edited), later.shortenNames(added)...)
}

// findRebuilt returns the compared files that a later copy has in a new folder, with the same name
// and content. A cache may be named after the times of its sources, as in Hugging Face's datasets,
// so a machine that downloads the same data again builds the same cache in another place.
//
// A folder's name can also be a label or a version. So the program itself must have made one of the
// two files, and must use nothing in the old folder any more.
func (c *Copy) findRebuilt(later *Copy) map[string]bool {
	type likeness struct{ base, sum string }
	oldFolders, newFolders := c.listFolders(), later.listFolders()
	madeBefore, madeLater := c.listMade(), later.listMade()
	isMade := map[likeness]bool{} // has an entry for each file in a new folder
	for _, sums := range []map[string]string{later.Compared, later.Built} {
		for name, sum := range sums {
			if like := (likeness{path.Base(name), sum}); !oldFolders[path.Dir(name)] {
				isMade[like] = isMade[like] || madeLater[name]
			}
		}
	}
	rebuilt := map[string]bool{}
	for name, sum := range c.Compared {
		isNewMade, isFound := isMade[likeness{path.Base(name), sum}]
		rebuilt[name] = isFound && (isNewMade || madeBefore[name]) && !newFolders[path.Dir(name)]
	}
	return rebuilt
}

// listFolders returns the folders that have a stored, compared or built file.
func (c *Copy) listFolders() map[string]bool {
	folders := map[string]bool{}
	for _, name := range slices.AppendSeq(c.listRecorded(), maps.Keys(c.Built)) {
		folders[path.Dir(name)] = true
	}
	return folders
}

// listMade returns the files that the program has made, while it was loaded or just before.
func (c *Copy) listMade() map[string]bool {
	made := map[string]bool{}
	for _, name := range slices.AppendSeq(slices.Clone(c.Prepared), maps.Keys(c.Made)) {
		made[name] = true
	}
	return made
}

// ListWritten names the files that the program has made, and those of Written. c may be nil.
func (c *Copy) ListWritten() []string {
	if c == nil {
		return nil
	}
	return append(c.shortenNames(slices.Sorted(maps.Keys(c.listMade()))), c.Written...)
}

// ListEditedOnDisk names the files that are different or missing for the program at a path.
func (c *Copy) ListEditedOnDisk(main string) []string {
	return c.shortenNames(c.listEditedOnDisk(main))
}

// CanUndoEdits tells whether the copy has the content of each file of ListEditedOnDisk.
func (c *Copy) CanUndoEdits(main string) bool {
	return !slices.ContainsFunc(c.listEditedOnDisk(main), func(name string) bool {
		_, isStored := c.files[name]
		return !isStored
	})
}

func (c *Copy) listEditedOnDisk(main string) []string {
	return slices.DeleteFunc(c.listRecorded(), func(name string) bool {
		return c.Roles[name] == roleExamined || c.findCounterpart(name, &Index{Main: main}, hashFile) == c.hashRecorded(name)
	})
}

// WarnOfIgnoredEdits returns a warning if the copy hides edited or new files from a resumed run.
// Whoever forks a run after an edit may well mean to train with it.
func (c *Copy) WarnOfIgnoredEdits() []string {
	ignored := c.listHiddenNewcomers()
	for name, role := range c.Roles {
		if role == roleMain || role == roleMarker {
			continue
		}
		if sum := hashFile(name); sum != "" && sum != c.hashRecorded(name) {
			ignored = append(ignored, name)
		}
	}
	if len(ignored) == 0 {
		return nil
	}
	slices.Sort(ignored)
	return []string{fmt.Sprintf("%s from those on disk (changed: %s). The run continues with its stored files; "+
		"to train with today's, name the job file or pass --no-store-files", filesDiffer, quoteSome(c.shortenNames(ignored)))}
}

// listHiddenNewcomers returns the files on disk that Listings keeps the program from seeing.
func (c *Copy) listHiddenNewcomers() (names []string) {
	for folder, listing := range c.Listings {
		extensions := map[string]bool{}
		for _, name := range listing {
			extensions[path.Ext(name)] = true
		}
		entries, _ := os.ReadDir(folder) // a folder that is gone has nothing new
		for _, e := range entries {
			name := path.Join(folder, e.Name())
			if !e.IsDir() && !strings.HasPrefix(e.Name(), ".") && extensions[path.Ext(name)] && c.Roles[name] == "" {
				names = append(names, name)
			}
		}
	}
	return names
}
