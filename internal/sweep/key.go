package sweep

import (
	"crypto/sha256"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"
)

// The keys below name jobs in the logs of clusters. If their form changed, a repeated sweep would
// train all its jobs again.

const (
	maxKey    = 100 // bytes of a sweep's key
	maxJobKey = 200 // bytes; a job's key may become the name of a folder
)

// keyPattern matches what can stand in the name of a store, and before the first NAME=VALUE.
var keyPattern = regexp.MustCompile(`^[^\p{C}\p{Z}/\\%?#{}=]+$`)

// CheckKey returns an error unless a sweep can have this key.
func CheckKey(key string) error {
	if len(key) > maxKey || !utf8.ValidString(key) || !keyPattern.MatchString(key) {
		return fmt.Errorf(`the sweep's key is %.120q; want 1 to %d printable characters, without blanks and / \ %% ? # { } =`, key, maxKey)
	}
	return nil
}

// Of returns the key of the sweep that a job's key belongs to, or "".
func Of(jobKey string) string {
	before, _, found := strings.Cut(jobKey, "=")
	if i := strings.LastIndexByte(before, ':'); found && i > 0 {
		return before[:i]
	}
	return ""
}

// shortenFields returns a name for each axis: the last part of its field, or the whole field if
// another axis has the same last part.
func shortenFields(axes []Axis) []string {
	last := func(a Axis) string { return a.Field[strings.LastIndexByte(a.Field, '.')+1:] }
	names := make([]string, len(axes))
	for i, a := range axes {
		names[i] = last(a)
		if slices.ContainsFunc(axes, func(b Axis) bool { return b.Field != a.Field && last(b) == last(a) }) {
			names[i] = a.Field
		}
	}
	return names
}

// joinKey returns the key of a job: "tune:lr=0.01:seed=1".
func joinKey(key string, names, values []string) string {
	parts := make([]string, len(names))
	for i := range parts {
		parts[i] = makeWord(names[i]) + "=" + makeWord(values[i])
	}
	slices.Sort(parts)
	all := strings.Join(parts, ":")
	if len(key)+1+len(all) > maxJobKey {
		all = fmt.Sprintf("values=%.8x", sha256.Sum256([]byte(all)))
	}
	return key + ":" + all
}

var notInWord = regexp.MustCompile(`[^A-Za-z0-9._+-]+`)

const maxWord = 32 // bytes

// makeWord returns a text as it is if it needs no quotes in a shell, a path or a URL. Other texts
// become their beginning in plain characters, and a hash: "[64, 64]" is "64_64~" and 8 hex digits.
func makeWord(text string) string {
	word := strings.Trim(notInWord.ReplaceAllString(text, "_"), "_")
	if len(text) <= maxWord && !notInWord.MatchString(text) {
		return text
	}
	return fmt.Sprintf("%.23s~%.4x", word, sha256.Sum256([]byte(text)))
}

var randomKey = regexp.MustCompile(`^[A-Z2-7]{26}$`)

// ChosenKey returns a job's key, or "" if it is the random one that a client gives to a submission
// without a key.
func ChosenKey(jobKey string) string {
	if randomKey.MatchString(jobKey) {
		return ""
	}
	return jobKey
}
