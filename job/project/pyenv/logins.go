package pyenv

import (
	"cmp"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
)

// The resolved packages go into the job, which all tokens see, so their URLs have no logins. These
// stay in the files of the project.

// urlWithLogin matches a URL after its scheme, up to a revision or a fragment. Its group is the
// host and the path.
var urlWithLogin = regexp.MustCompile(`://[^\s"'#/]+@([^\s"'#@;]+)`)

// restoreLogins returns the recipe's packages, with the logins that its files have for their URLs.
func (r recipe) restoreLogins() string {
	logins := map[string]string{}
	for _, name := range slices.Sorted(maps.Keys(r.files)) {
		if slices.Contains([]string{".txt", ".in", ".toml"}, path.Ext(name)) {
			for _, url := range urlWithLogin.FindAllStringSubmatch(string(r.files[name]), -1) {
				logins["://"+url[1]] = url[0]
			}
		}
	}
	var pairs []string
	longestFirst := func(a, b string) int { return cmp.Compare(len(b), len(a)) }
	for _, plain := range slices.SortedFunc(maps.Keys(logins), longestFirst) {
		if strings.Contains(plain[len("://"):], "/") { // a host alone may begin another
			pairs = append(pairs, plain, logins[plain])
		}
	}
	return strings.NewReplacer(pairs...).Replace(r.packages)
}
