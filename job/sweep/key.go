package sweep

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/ringleader-dev/ringleader/internal/printable"
	"github.com/ringleader-dev/ringleader/job"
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
		if hasCredential(names[i], values[i]) {
			parts[i] = fmt.Sprintf("%s=~%.4x", makeWord(names[i]), sha256.Sum256([]byte(values[i])))
		}
	}
	slices.Sort(parts)
	all := strings.Join(parts, ":")
	if len(key)+1+len(all) > maxJobKey {
		all = fmt.Sprintf("values=%.8x", sha256.Sum256([]byte(all)))
	}
	return key + ":" + all
}

// hasCredential reports whether the view of a job hides a value, or a part of it. Every token sees
// the key, so the key must not show more.
func hasCredential(name, text string) bool {
	hides := func(value any) bool {
		field, _ := json.Marshal(map[string]any{name: value}) // a text, or valid JSON
		return printable.HideInJSON(string(field)) != string(field)
	}
	if !hides(text) && !strings.ContainsAny(text, `:\`) { // it has no fields or URLs of its own
		return false
	}
	// The parser of jobs tells a number from a text, and finds the fields within a value.
	const file = "what: {steps: 1, program: {file: a.py}}\nhow: {store: /a}"
	spec, err := job.Parse([]byte(file), "/", "what.program.config.x="+text)
	var config struct{ X json.RawMessage }
	if err != nil || json.Unmarshal([]byte(spec.What.Program.Config), &config) != nil {
		return hides(text)
	}
	return hides(config.X)
}

var hashedWord = regexp.MustCompile(`^~[0-9a-f]{8}$`)

// HideValues hides the values of secret fields in a job's key that Grid has not made: version 0.5
// and scripts write them as they are.
func HideValues(jobKey string) string {
	key := Of(jobKey)
	if key == "" {
		return jobKey
	}
	parts := strings.Split(jobKey[len(key)+1:], ":")
	for i, part := range parts {
		if name, value, _ := strings.Cut(part, "="); !hashedWord.MatchString(value) && hasCredential(name, value) {
			parts[i] = name + "=" + printable.Hidden
		}
	}
	return printable.HideCredentials(key + ":" + strings.Join(parts, ":"))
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
