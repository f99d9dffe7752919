package printable

import (
	"net/url"
	"regexp"
	"slices"
	"strings"
)

// The data sample of a stream has hashes, and then the name and size of each file, as in "2:1a2b
// a.csv=81 b.csv=93". The names are the ends of paths or URLs, with escapes. They only serve
// messages, and may have secrets.

// KeepHashes returns only the hashes of the examples in a data sample.
func KeepHashes(sample string) string {
	return strings.Join(slices.DeleteFunc(strings.Fields(sample), func(field string) bool { return strings.Contains(field, "=") }), " ")
}

// inputField matches a field of package job/inputs. Its name is no path.
var inputField = regexp.MustCompile(`^[$*!#][\w.\[\]]+=[0-9a-z,]+$`)

// IsInputField tells whether a field of a data sample is one of package job/inputs.
func IsInputField(field string) bool { return inputField.MatchString(field) }

func dropNames(sample string) string {
	isName := func(field string) bool { return strings.Contains(field, "=") && !IsInputField(field) }
	return strings.Join(slices.DeleteFunc(strings.Fields(sample), isName), " ")
}

// sampleField matches what.program.data_sample in the canonical form of a job. A field of that name
// in a program's config has no hash at its beginning.
var sampleField = regexp.MustCompile(`([{,]"data_sample":")(\d+:[0-9a-f]+ [^"]*)`)

// DropPartNames returns the canonical form of a job without the names in its data sample. Earlier
// versions stored these as the program had returned them.
func DropPartNames(spec []byte) []byte {
	return sampleField.ReplaceAllFunc(spec, func(found []byte) []byte {
		parts := sampleField.FindSubmatch(found)
		return []byte(string(parts[1]) + dropNames(string(parts[2])))
	})
}

// HideInSample returns a data sample without its names if one of them may have a secret, a login or
// a query: a signature that is made from a secret opens the file too. All names go, because earlier
// versions accept a sample that is the beginning of their own, and no other. r may be nil.
func (r *Redactor) HideInSample(sample string) string {
	for field := range strings.FieldsSeq(sample) {
		if at := strings.LastIndexByte(field, '='); at >= 0 && !IsInputField(field) && slices.ContainsFunc(strings.Split(field[:at], ","), r.mayHaveSecret) {
			return dropNames(sample)
		}
	}
	return sample
}

func (r *Redactor) mayHaveSecret(escaped string) bool {
	name, err := url.PathUnescape(escaped)
	// The name has lost its scheme, and may begin with a login, or within a query.
	address, hasQuery := "https://"+name, strings.Contains(name, "?") || strings.Contains(name, "=") && strings.Contains(name, "&")
	return err != nil || hasQuery || len(escaped) >= cutName || r.Hide(name) != name || HideCredentials(address) != address
}

// cutName is the length of a name that has lost its beginning, and perhaps the sign of a query.
const cutName = 100
