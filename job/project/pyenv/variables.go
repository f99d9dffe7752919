package pyenv

import (
	"crypto/pbkdf2"
	"crypto/sha256"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/internal/printable"
)

// indexLogin matches the variables with which uv logs in to an index that has a name.
var indexLogin = regexp.MustCompile(`^UV_INDEX_\w+_(USERNAME|PASSWORD)=`)

// grantVariables gives uv the worker's logins of indexes, which programs do not get, and then the
// job's own variables.
func (c *Cache) grantVariables(r *Request) {
	var passwords []string
	for _, entry := range c.Environment {
		if found := indexLogin.FindStringSubmatch(entry); found != nil {
			if c.granted = append(c.granted, entry); found[1] == "PASSWORD" {
				passwords = append(passwords, entry)
			}
		}
	}
	c.granted = append(c.granted, r.listVariables()...)
	c.redactor = printable.NewRedactor(append(passwords, r.Secrets.Entries()...))
}

// adviseLogin says what to do if an index has refused uv, which had these variables.
func adviseLogin(variables []string) string {
	var given []string
	for _, entry := range variables {
		if indexLogin.MatchString(entry) {
			name, _, _ := strings.Cut(entry, "=")
			given = appendNew(given, name)
		}
	}
	if given == nil {
		return "if the index NAME has a login, want UV_INDEX_NAME_USERNAME and UV_INDEX_NAME_PASSWORD in how.secrets"
	}
	return fmt.Sprintf("uv had %.200s; want the right user name and password of this index: `ringleader secret set` replaces a value",
		strings.Join(given, ", "))
}

// listVariables returns the variables of a job that uv gets. Of the public ones, those are only
// uv's own: otherwise a sweep over a variable would build the packages for each value.
func (r *Request) listVariables() []string {
	public := slices.DeleteFunc(r.Program.Env.Entries(), func(entry string) bool { return !strings.HasPrefix(entry, "UV_") })
	return append(public, r.Secrets.Entries()...)
}

// hashRounds makes it slow to guess a password from the name of a folder, which programs can see.
const hashRounds = 200_000

// nameFolder returns the name of a recipe's packages in a cache. Only jobs with the same variables
// share packages: a secret may open an index, and any variable may change what uv installs.
func nameFolder(made recipe, variables []string) (string, error) {
	if len(variables) == 0 {
		return made.hashRecipe(), nil
	}
	name, err := pbkdf2.Key(sha256.New, strings.Join(variables, "\x00"), []byte(made.hashRecipe()), hashRounds, 16)
	return fmt.Sprintf("%x", name), err
}
