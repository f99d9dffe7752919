package parts

import (
	"fmt"
	"slices"
)

// Inheritance is the stream of a fork with epochs.
type Inheritance struct {
	Places  []int  // of Parts in the listing
	Parts   []Part // that have examples left
	Trained []Part // see Record
	Notes   []string
}

// Inherit finds the parts of a listing that the ancestors have not trained for all epochs. known
// has all that they have trained. isRepaired tells whether the part at an index of known was read
// with another size than it has there.
func Inherit(l *Listing, known []Part, epochs int64, isRepaired func(i int, size int64) bool) (in Inheritance, err error) {
	listed := l.selectAll()
	for _, list := range [][]Part{listed, known} {
		if name, found := FindEqual(list); found {
			return in, fmt.Errorf("two parts have the name %s, so a fork cannot tell which one was trained; "+
				"want parts that differ in a path, a text or a number", Show(name))
		}
	}
	unlisted := make(map[string]int, len(known))
	for i, p := range known {
		if p.IsTouched() {
			unlisted[p.Name] = i
		}
	}
	before := make([]Part, len(listed))
	for at, p := range listed {
		if i, isKnown := unlisted[p.Name]; isKnown {
			before[at] = known[i]
		}
	}
	folders := NoteFolders(before, listed)
	var fresh, begun, done []string
	for at, p := range listed {
		if i, isKnown := unlisted[p.Name]; isKnown {
			delete(unlisted, p.Name)
			was := known[i]
			isChanged := p.Size != was.Size && p.Size != NoFile && was.Size != NoFile
			if isChanged && was.Passes > 0 && !isRepaired(i, p.Size) {
				return in, RefuseChange(was, p.Size)
			}
			if p.Passes, p.Begun, p.Probe = was.Passes, slices.Clone(was.Begun), was.Probe; p.Size == NoFile {
				p.Size = was.Size
			}
			listed[at] = p
		}
		switch {
		case p.Passes >= epochs:
			in.Trained, done = append(in.Trained, p), append(done, p.Name)
			continue
		case p.Passes+int64(len(p.Begun)) > epochs:
			return in, fmt.Errorf("what.epochs is %d, and the source has begun %d passes over %s; want at least so many",
				epochs, p.Passes+int64(len(p.Begun)), Show(p.Name))
		case p.IsTouched():
			begun = append(begun, p.Name)
		default:
			fresh = append(fresh, p.Name)
		}
		in.Places, in.Parts = append(in.Places, at), append(in.Parts, p)
	}
	note := fmt.Sprintf("the fork trains %s that no earlier job has begun", Count(fresh))
	if len(begun) > 0 {
		note += ", and the rest of " + Count(begun)
	}
	in.Notes = append(in.Notes, note+"; it leaves out "+Count(done)+" as trained")
	var unfinished []string
	var gone []Part
	for _, p := range known {
		if _, isLeft := unlisted[p.Name]; isLeft {
			if in.Trained, gone = append(in.Trained, p), append(gone, p); p.Passes == 0 {
				unfinished = append(unfinished, p.Name)
			}
		}
	}
	if len(unfinished) > 0 {
		in.Notes = append(in.Notes, "dataset no longer returns "+Count(unfinished)+" that the source has only begun")
	}
	if folders != "" {
		in.Notes = append(in.Notes, folders)
	}
	if again := findRepeated(listed, gone); len(again) > 0 {
		in.Notes = append(in.Notes, "the fork may train rows again: it takes "+Count(again)+" as new, although earlier jobs have "+
			"trained their files in other parts; want parts that stay the same from day to day, and settings in read(part, config)")
	}
	return in, nil
}
