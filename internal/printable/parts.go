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

// KeepHashes returns a data sample without its names.
func KeepHashes(sample string) string {
	return strings.Join(slices.DeleteFunc(strings.Fields(sample), func(field string) bool { return strings.Contains(field, "=") }), " ")
}

// sampleField matches what.program.data_sample in the canonical form of a job. A field of that name
// in a program's config has no hash at its beginning.
var sampleField = regexp.MustCompile(`([{,]"data_sample":")(\d+:[0-9a-f]+ [^"]*)`)

// DropPartNames returns the canonical form of a job without the names in its data sample. Earlier
// versions stored these as the program had returned them.
func DropPartNames(spec []byte) []byte {
	return sampleField.ReplaceAllFunc(spec, func(found []byte) []byte {
		parts := sampleField.FindSubmatch(found)
		return []byte(string(parts[1]) + KeepHashes(string(parts[2])))
	})
}

// HideInSample hides secrets in the names of a data sample, and leaves its hashes as they are. It
// drops the query of each URL, since a signature that is made from a secret opens the file too. r
// may be nil.
func (r *Redactor) HideInSample(sample string) string {
	fields := strings.Fields(sample)
	for i, field := range fields {
		if at := strings.LastIndexByte(field, '='); at >= 0 {
			names := strings.Split(field[:at], ",")
			for k, name := range names {
				names[k] = r.hideInName(name)
			}
			fields[i] = strings.Join(names, ",") + field[at:]
		}
	}
	return strings.Join(fields, " ")
}

func (r *Redactor) hideInName(escaped string) string {
	name, err := url.PathUnescape(escaped)
	if err != nil {
		return Hidden
	}
	// The name has lost its scheme, and may begin with a login, or within a query.
	const scheme = "https://"
	hidden, _, _ := strings.Cut(r.Hide(name), "?")
	hidden = strings.TrimPrefix(HideCredentials(scheme+hidden), scheme)
	switch hasQuery := strings.Contains(name, "?"); {
	case !hasQuery && strings.Contains(name, "=") && strings.Contains(name, "&"), !hasQuery && len(escaped) >= cutName:
		return Hidden
	case hidden == name:
		return escaped
	}
	return strings.NewReplacer("%2F", "/", "%2A", "*", ":", "%3A").Replace(url.PathEscape(hidden))
}

// cutName is the length of a name that has lost its beginning, and perhaps the sign of a query.
const cutName = 100
