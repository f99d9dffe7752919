package checkpoints

import (
	"fmt"
	"strings"

	"github.com/ringleader-dev/ringleader/internal/objection"
	"github.com/ringleader-dev/ringleader/internal/printable"
	"github.com/ringleader-dev/ringleader/job"
)

// DataChange is a data file that is not, or may not be, as it was when a run began.
type DataChange struct {
	Was, Now DataFile
}

// CompareDataFiles returns the files that have changed. Times count only for a file without hashes.
// A file in only one of the lists does not count, since another machine may have it at another
// path.
func CompareDataFiles(recorded, present []DataFile) (changes []DataChange) {
	byPath := map[string]DataFile{}
	for _, f := range recorded {
		byPath[f.Path] = f
	}
	for _, now := range present {
		was, isKnown := byPath[now.Path]
		c := DataChange{was, now}
		isHashed := was.Blocks != "" && now.Blocks != ""
		if isKnown && (c.hasOtherContent() || !isHashed && was.Modified != now.Modified) {
			changes = append(changes, c)
		}
	}
	return changes
}

func (c DataChange) hasOtherContent() bool {
	differ := func(was, now string) bool { return was != "" && now != "" && was != now }
	return c.Was.Size != c.Now.Size || differ(c.Was.Blocks, c.Now.Blocks) || differ(c.Was.Whole, c.Now.Whole)
}

// String names the file, and what is known to differ.
func (c DataChange) String() string {
	switch {
	case c.Was.Size != c.Now.Size:
		return fmt.Sprintf("%s (%d bytes, was %d)", c.Now.Path, c.Now.Size, c.Was.Size)
	case c.hasOtherContent():
		return c.Now.Path + " (other content)"
	}
	return c.Now.Path + " (another modification time)"
}

// ObjectToDataChanges returns an objection for each file of a program that is known to have other
// content. It skips libraries' files, which have no hashes, and the files of a stream, whose
// parts may grow while it trains.
func ObjectToDataChanges(changes []DataChange, p *job.Program, remedy string) (found []objection.Objection) {
	for _, c := range changes {
		if c.hasOtherContent() && c.Now.Blocks != "" && !p.Stream {
			found = append(found, objection.File.ObjectTo(p.NameFile(c.Now.Path), "the run began with other content", remedy))
		}
	}
	return found
}

// maxNamedFiles is how many changed files a warning names.
const maxNamedFiles = 4

// WarnOfDataChanges returns a warning for a run that goes on despite some changes, or "".
func WarnOfDataChanges(changes []DataChange) string {
	var certain, touched []string
	for _, c := range changes {
		if c.hasOtherContent() {
			certain = append(certain, c.String())
		} else {
			touched = append(touched, c.String())
		}
	}
	changed := append(certain, touched...)
	if len(changed) == 0 {
		return ""
	}
	names := strings.Join(changed[:min(len(changed), maxNamedFiles)], ", ")
	if more := len(changed) - maxNamedFiles; more > 0 {
		names += fmt.Sprintf(" and %d more", more)
	}
	return "the program's data files are not as they were when this run began: " + printable.Escape(names) +
		". The run keeps what it has learned from the earlier files; to train again, use --from-scratch, and on a cluster a new --key"
}
