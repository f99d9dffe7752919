// Package inputs writes and compares the fingerprint of a program's inputs.
//
// The fingerprint is what.program.data_sample. It begins with hashes of ever more examples, which
// program.SameData compares. This package adds a field NAME=HASH for each other input:
//
//	$RATE=1a2b               a variable: 16 bits of its hash, "unset", or "set" for a path
//	$RATE=unset,1a2b         a variable for which the program has used its default
//	*data.labels=0f1a2b3c4d  an array that the data set holds: its type, and its checksum
//	!1a2b3c=1a2b3c4d         a file, by the hash of its name
//	#partial=files           the kinds of which some inputs have found no room
//	#update=1a2b3c4d         the first state of a custom optimizer, and the numbers that it uses
//	#values=1a2b3c4d         the numbers that the loss takes from global variables
//
// Workers, restarts and repeated commands all call Compare. It looks only at the fields that both
// sides have, so a job that version 0.14 has opened keeps its comparison. That version ignores
// fields with an equals sign.
package inputs

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/internal/objection"
	"github.com/ringleader-dev/ringleader/internal/printable"
	"github.com/ringleader-dev/ringleader/job"
)

// The first characters of fields.
const (
	ofVariable = "$"
	ofArray    = "*"
	ofFile     = "!"
)

const (
	partialField = "#partial"
	updateField  = "#update"
	valuesField  = "#values"
)

// Values of a variable that counts only with its presence.
const (
	Set   = "set"
	Unset = "unset"
)

// maxSample is the longest what.program.data_sample, less the room for partialField.
const maxSample = 4096 - 40

// typeDigits is how many digits of an array's hash stand for its type.
const typeDigits = 2

// Found is what a loading has read.
type Found struct {
	Variables     map[string]string `json:"variables"`
	Arrays        map[string]string `json:"arrays"`
	HasMoreArrays bool              `json:"has_more_arrays"`
	Values        string            `json:"values"`
	Update        string            `json:"-"`
	Files         []File            `json:"-"`
}

// File is a file that all workers must have alike.
type File struct {
	Shared    string // a name that is the same on all machines
	Name      string // in objections
	Hash      string
	IsSampled bool // Hash covers only some blocks
}

// nameField gives a sample another name than a whole file, so that the two are never compared.
func (f File) nameField() string {
	sum := sha256.Sum256(fmt.Append(nil, f.Shared, f.IsSampled))
	return fmt.Sprintf("%s%x", ofFile, sum[:4])
}

// unusual matches what the name of a field cannot have.
var unusual = regexp.MustCompile(`[^\w.\[\]]`)

// maxName bounds the name of a field. A longer one keeps its end.
const maxName = 60

func nameField(prefix, name string) string {
	name = unusual.ReplaceAllString(name, "_")
	return prefix + name[max(0, len(name)-maxName):]
}

// AddTo completes a data sample with as many fields as it has room for.
func (f *Found) AddTo(sample string) string {
	var partial []string
	taken := map[string]bool{}
	add := func(kind, name, hash string) {
		field := " " + name + "=" + hash
		if len(sample)+len(field) > maxSample {
			partial = append(partial, kind)
		} else if hash != "" && !taken[name] {
			sample += field
		}
		taken[name] = true
	}
	add("values", valuesField, f.Values)
	add("values", updateField, f.Update)
	for _, name := range slices.Sorted(maps.Keys(f.Variables)) {
		add("variables", nameField(ofVariable, name), f.Variables[name])
	}
	for _, name := range slices.Sorted(maps.Keys(f.Arrays)) {
		add("arrays", nameField(ofArray, name), f.Arrays[name])
	}
	if f.HasMoreArrays {
		partial = append(partial, "arrays")
	}
	for _, file := range f.listFiles() {
		if add("files", file.nameField(), fmt.Sprintf("%.10s", file.Hash)); file.IsSampled {
			partial = append(partial, "files")
		}
	}
	if len(partial) > 0 {
		sample += " " + partialField + "=" + strings.Join(slices.Compact(partial), ",")
	}
	return sample
}

// listFiles returns the files in order, without those that another machine could confuse.
func (f *Found) listFiles() []File {
	count := map[string]int{}
	for _, file := range f.Files {
		count[file.Shared]++
	}
	files := slices.DeleteFunc(slices.Clone(f.Files), func(file File) bool { return count[file.Shared] > 1 })
	slices.SortFunc(files, func(a, b File) int { return cmp.Compare(a.Shared, b.Shared) })
	return files
}

func readFields(sample string) map[string]string {
	fields := map[string]string{}
	for field := range strings.FieldsSeq(sample) {
		if printable.IsInputField(field) {
			name, hash, _ := strings.Cut(field, "=")
			fields[name] = hash
		}
	}
	return fields
}

// HasFingerprint is false for the data sample of a run that version 0.14 or earlier has begun.
func HasFingerprint(sample string) bool { return readFields(sample)[valuesField] != "" }

// DropFingerprint undoes Found.AddTo.
func DropFingerprint(sample string) string {
	return strings.Join(slices.DeleteFunc(strings.Fields(sample), printable.IsInputField), " ")
}

// Wording says with what a comparison is made, and what helps against a difference.
type Wording struct {
	Than             string // such as "at the job's submission"
	OfData, OfValues string // the remedies for files and arrays, and for variables
}

// Compare returns an objection for each input that differs from those of an earlier data sample.
func (f *Found) Compare(sample string, w Wording) []objection.Objection {
	found := CompareSamples(sample, f.AddTo(""), w)
	was := readFields(sample)
	for _, file := range f.listFiles() {
		if before := was[file.nameField()]; !strings.HasPrefix(file.Hash, before) {
			found = append(found, objection.File.ObjectTo(file.Name, "the program finds other content than "+w.Than, w.OfData))
		}
	}
	return found
}

// CompareSamples is Compare without the files, whose names only the loading knows.
func CompareSamples(earlier, later string, w Wording) (found []objection.Objection) {
	was, now := readFields(earlier), readFields(later)
	for _, field := range slices.Sorted(maps.Keys(now)) {
		before, hash := was[field], now[field]
		switch kind, name := field[:1], field[1:]; {
		case before == "" || before == hash:
		case kind == ofVariable && differsInVariable(before, hash):
			found = append(found, objection.Variable.ObjectTo(name, "the program reads another value than "+w.Than, w.OfValues))
		case kind == ofArray && strings.HasPrefix(before, hash[:min(len(hash), typeDigits)]):
			remedy := "seed each random generator that the program creates, or " + w.OfData
			found = append(found, objection.Array.ObjectTo(name, "the program's data set holds other values than "+w.Than, remedy))
		}
	}
	return found
}

func differsInVariable(was, now string) bool {
	if strings.HasPrefix(was, Unset) && strings.HasPrefix(now, Unset) {
		return false
	}
	was, now = strings.TrimPrefix(was, Unset+","), strings.TrimPrefix(now, Unset+",")
	if was == Set || now == Set {
		return was == Unset || now == Unset
	}
	return was != now
}

// Alike says in which ways two openings of a program would train alike. What only one of them has
// measured counts as alike.
type Alike struct {
	FirstStep bool // the first gradient, and the first state of the optimizer
	Values    bool // see Found
}

// CompareTraining compares two openings of a program.
func CompareTraining(was, now *job.Program) Alike {
	agree := func(a, b string) bool { return a == "" || b == "" || a == b }
	versionsBefore, gradientBefore, _ := strings.Cut(was.Numerics, " gradient ")
	versionsNow, gradientNow, _ := strings.Cut(now.Numerics, " gradient ")
	before, fields := readFields(was.DataSample), readFields(now.DataSample)
	hasSameValues := agree(before[valuesField], fields[valuesField])
	hasSameGradient := agree(gradientBefore, gradientNow)
	if !agree(versionsBefore, versionsNow) { // they compute other bits anyway
		hasSameGradient = hasSameValues
	}
	return Alike{FirstStep: hasSameGradient && agree(before[updateField], fields[updateField]), Values: hasSameValues}
}
