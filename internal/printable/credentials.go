package printable

import (
	"regexp"
	"strings"
)

// Hidden stands in the place of a credential.
const Hidden = "****"

// No match has a quote or a backslash at its end, so JSON stays valid.
var (
	// login matches a URL up to the end of its user and password. A password may have slashes, as
	// AWS's secret keys do, unless it looks like a port.
	login = regexp.MustCompile(`([A-Za-z][A-Za-z0-9+.-]*)://([^\s/?#"'\\<>]+|[^\s/?#"'\\<>:@\[]+:\d*[^\s\d/?#"'\\<>][^\s"'\\<>@,]*)@`)
	// secretParameter matches the signature or token in the query of a URL.
	secretParameter = regexp.MustCompile(`(?i)((?:[?&]|\\u0026)(?:[\w-]*[_-])?(?:token|signature|sig|password|secret|api_?key)=)[^\s&#"'\\<>]+`)
	variables       = regexp.MustCompile(`^(\w+:)?\$\{\w+\}(:\$\{\w+\})?$`)
)

// HideCredentials replaces the logins, signatures and tokens in the URLs of a text.
func HideCredentials(text string) string {
	if !strings.Contains(text, "://") {
		return text
	}
	text = replaceLogins(text, Hidden+"@")
	if !strings.Contains(text, "?") {
		return text
	}
	return secretParameter.ReplaceAllString(text, "${1}"+Hidden)
}

// secretField matches a text in JSON whose name says that it is a credential. Most names that end
// in "token" are those of a tokenizer.
var secretField = regexp.MustCompile(`(?i)([{,]"` + secretName + `":")(?:[^"\\]|\\.)+`)

const secretName = `[\w.-]*(?:password|passwd|secret|(?:api|access|secret|private)[_-]?key|(?:access|auth|api|hf|hub)[_-]?token)`

// secretArgument matches the same in a list of a script's arguments: "--name","value" or
// "name=value".
var secretArgument = regexp.MustCompile(
	`(?i)([\[,]"(?:-(?:` + argumentName + `|-token)","|(?:\+*` + argumentName + `|--token)=))(?:[^"\\]|\\.)+`)

// argumentName also has each key, as in --wandb_key, and the tokens of known services.
const argumentName = `(?:` + secretName + `|[\w.-]*[_.-]key|[\w.-]*(?:wandb|comet|neptune|mlflow|huggingface|github|slack)[_.-]?token)`

// HideInJSON is HideCredentials for compact JSON. It also hides the texts of secret fields.
func HideInJSON(text string) string {
	text = secretField.ReplaceAllString(HideCredentials(text), "${1}"+Hidden)
	return secretArgument.ReplaceAllString(text, "${1}"+Hidden)
}

// RemoveLogins takes users and passwords out of the URLs in a text, which stay valid.
func RemoveLogins(text string) string { return replaceLogins(text, "") }

func replaceLogins(text, with string) string {
	if !strings.Contains(text, "@") {
		return text
	}
	return login.ReplaceAllStringFunc(text, func(found string) string {
		scheme, user, _ := strings.Cut(strings.TrimSuffix(found, "@"), "://")
		// A user alone is a token in HTTP, and a plain name in ssh://git@host.
		isHTTP := strings.Contains(strings.ToLower(scheme), "http")
		if !isHTTP && !strings.Contains(user, ":") || variables.MatchString(user) {
			return found
		}
		return scheme + "://" + with
	})
}
