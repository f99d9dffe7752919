package printable

import (
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"net/url"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"
)

// A program may take a secret apart, and pass on what it has decoded. The windows of the secret
// itself miss a short field, and one that had escapes.

const (
	maxFieldDepth = 3 // as in a password in a URL in JSON in base64
	// A field that is shorter than Window counts only if it is a credential, and has this length.
	// Others are often common words, such as "postgres".
	shortestField = 6
)

var (
	credentialName = regexp.MustCompile(`(?i)pass|pwd|secret|token|key|credential|auth|(\b|_)pin\b`)
	// plainName matches those of these names that describe something, and open nothing.
	plainName = regexp.MustCompile(`(?i)^author(s|ity)?$|^key(space|words?)$|^tokenizer$|^(partition|sort|primary|foreign|range|routing|row|shard|group|join|label)[_.-]?keys?$|` +
		`(type|name|method|mode|mechanism|scheme|source|column|field|prefix|format|provider)s?$`)
	// assignment matches a field of a connection string, a query, an INI file or plain YAML.
	assignment = regexp.MustCompile(`([\w.-]+)[ \t]*(?:=|: )[ \t]*(?:"([^"]*)"|'([^']*)'|([^\s;&]+))`)
	// password matches that of USER:PASSWORD, alone or in a URL.
	password = regexp.MustCompile(`^(?:[\w+.-]+://[^\s/:@]*:(\S+)@|[^\s/:]+:([^\s/]\S*)$)`)
)

// listFields returns the texts that a program gets by decoding or parsing a secret. It leaves out
// short fields whose names match skipped, which may be nil.
func listFields(secret string, depth int, skipped *regexp.Regexp) (fields []string) {
	if depth == 0 {
		return nil
	}
	add := func(name, text string) {
		if len(text) >= Window || len(text) >= shortestField && credentialName.MatchString(name) && (skipped == nil || !skipped.MatchString(name)) {
			fields = append(append(fields, text), listFields(text, depth-1, skipped)...)
		}
	}
	secret = strings.TrimSpace(secret)
	decoder := json.NewDecoder(strings.NewReader(secret))
	decoder.UseNumber()
	if tree := any(nil); strings.ContainsAny(secret, `{["`) && json.Valid([]byte(secret)) && decoder.Decode(&tree) == nil {
		walkTexts("", tree, add)
		return fields
	}
	for _, text := range listDecoded(secret) {
		add("secret", text)
	}
	for _, found := range assignment.FindAllStringSubmatch(secret, -1) {
		add(found[1], found[2]+found[3]+found[4])
	}
	if found := password.FindStringSubmatch(secret); found != nil {
		add("password", found[1]+found[2])
	}
	return fields
}

// walkTexts visits each text and number of decoded JSON, with the name of its field.
func walkTexts(name string, tree any, visit func(name, text string)) {
	switch tree := tree.(type) {
	case string:
		visit(name, tree)
	case json.Number:
		visit(name, tree.String())
	case []any:
		for _, element := range tree {
			walkTexts(name, element, visit)
		}
	case map[string]any:
		for name, field := range tree {
			walkTexts(name, field, visit)
		}
	}
}

// listDecoded returns the readable texts that a text encodes in a URL, in base64 or in hex.
func listDecoded(text string) (texts []string) {
	add := func(decoded []byte, err error) {
		isUnreadable := func(c rune) bool { return !unicode.IsPrint(c) && !unicode.IsSpace(c) }
		if s := string(decoded); err == nil && s != text && utf8.Valid(decoded) && !strings.ContainsFunc(s, isUnreadable) {
			texts = append(texts, s)
		}
	}
	unescaped, err := url.PathUnescape(text)
	add([]byte(unescaped), err)
	add(hex.DecodeString(text))
	add(base64.RawStdEncoding.DecodeString(strings.NewReplacer("-", "+", "_", "/").Replace(strings.TrimRight(text, "="))))
	return texts
}
