package printable

import (
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

const (
	// Window is the length from which any part of a secret is recognized. So a secret is hidden
	// also if it is cut, wrapped, or mixed with the output of another process.
	Window = 12
	// shortest is the length below which a secret would match too much other text.
	shortest = 4
)

// Redactor hides known secrets in texts. A nil Redactor hides nothing.
type Redactor struct {
	parts map[string]bool // of shortest to Window bytes
	sizes [Window + 1]bool
	names *Redactor // see HideInName
}

// NewRedactor returns a redactor for the values of entries NAME=VALUE. It also knows each line and
// each field of a value, and all of these with escapes, in a URL, in base64 and in hex.
func NewRedactor(entries []string) *Redactor {
	if len(entries) == 0 {
		return nil
	}
	r := newRedactor(entries, nil)
	r.names = newRedactor(entries, plainName)
	return r
}

// HideInName is Hide for the name of a number or a file. It keeps a short word that a secret has
// in a field such as partition_key.
func (r *Redactor) HideInName(name string) string {
	if r == nil {
		return name
	}
	return r.names.Hide(name)
}

func newRedactor(entries []string, skipped *regexp.Regexp) *Redactor {
	r := &Redactor{parts: map[string]bool{}}
	for _, entry := range entries {
		_, value, _ := strings.Cut(entry, "=")
		if len(value) < shortest {
			continue
		}
		for _, line := range strings.FieldsFunc(value, func(c rune) bool { return c == '\n' || c == '\r' }) {
			r.addForm(strings.TrimSpace(line))
		}
		for _, text := range append(listFields(value, maxFieldDepth, skipped), value) {
			r.addEncoded(text)
		}
	}
	return r
}

// addEncoded adds a text in all its forms.
func (r *Redactor) addEncoded(text string) {
	digits := hex.EncodeToString([]byte(text))
	for _, form := range slices.Concat(listEscaped(text), listInURL(text), []string{text, digits, strings.ToUpper(digits)}) {
		r.addForm(form)
	}
	// Within a longer text, such as USER:PASSWORD, a value has one of three forms in base64.
	// The characters that also depend on its neighbours are left out.
	for before := range 3 {
		for _, alphabet := range []*base64.Encoding{base64.RawStdEncoding, base64.RawURLEncoding} {
			form := alphabet.EncodeToString(append(make([]byte, before), text...))
			r.addForm(form[(8*before+5)/6 : 8*(before+len(text))/6])
		}
	}
}

// listEscaped returns a value as it stands between quotes: in JSON, and in Python's repr of a text
// and of bytes. These differ in the quote that they escape, and in characters beyond ASCII.
func listEscaped(value string) (forms []string) {
	var asUnits, asBytes strings.Builder
	plain := strings.NewReplacer(`\`, `\\`, "\n", `\n`, "\r", `\r`, "\t", `\t`).Replace(value)
	for _, unit := range utf16.Encode([]rune(plain)) {
		if unit < utf8.RuneSelf {
			asUnits.WriteByte(byte(unit))
		} else {
			fmt.Fprintf(&asUnits, `\u%04x`, unit)
		}
	}
	for _, b := range []byte(plain) {
		if b < utf8.RuneSelf {
			asBytes.WriteByte(b)
		} else {
			fmt.Fprintf(&asBytes, `\x%02x`, b)
		}
	}
	for _, text := range []string{plain, asUnits.String(), asBytes.String()} {
		forms = append(forms, strings.ReplaceAll(text, `"`, `\"`), strings.ReplaceAll(text, "'", `\'`))
	}
	return forms
}

// listInURL returns a value as Python's quote_plus and quote write it, with and without slashes.
func listInURL(value string) []string {
	query := url.QueryEscape(value)
	part := strings.ReplaceAll(query, "+", "%20")
	return []string{query, part, strings.ReplaceAll(part, "%2F", "/")}
}

func (r *Redactor) addForm(form string) {
	size := min(len(form), Window)
	for i := 0; size >= shortest && i+size <= len(form); i++ {
		r.parts[form[i:i+size]], r.sizes[size] = true, true
	}
}

// Hide replaces each run of secret bytes in a text by Hidden.
func (r *Redactor) Hide(text string) string {
	if r == nil {
		return text
	}
	var out strings.Builder
	end := -1 // of the newest run
	for i := range len(text) {
		if size := r.matchPart(text[i:]); size > 0 {
			if i > end {
				out.WriteString(Hidden)
			}
			end = max(end, i+size)
		} else if i >= end {
			out.WriteByte(text[i])
		}
	}
	return strings.ToValidUTF8(out.String(), "\uFFFD") // a run may end within a character
}

// matchPart returns the length of the longest part of a secret with which a text begins, or 0.
func (r *Redactor) matchPart(text string) int {
	for size := min(len(text), Window); size >= shortest; size-- {
		if r.sizes[size] && r.parts[text[:size]] {
			return size
		}
	}
	return 0
}
