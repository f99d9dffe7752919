package gateway

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync"
)

// Earlier versions ignored the parameters of a query that they did not know, and programs may still
// send some. So such a parameter is a warning, unless the caller asks for an error.

const (
	warningHeader = "Ringleader-Warning"
	maxWarnings   = 10
)

// parameter is a parameter of a route, as openapi.json describes it.
type parameter struct {
	Name, In string
	Schema   struct{ Type string }
}

// queryParameters returns the parameters that the query of each route may have, by the route's
// pattern: "GET /v1/jobs".
var queryParameters = sync.OnceValue(func() map[string][]parameter {
	var api struct {
		Paths map[string]map[string]struct{ Parameters []parameter }
	}
	if err := json.Unmarshal(specification, &api); err != nil {
		panic(err) // the tests read the same text
	}
	byPattern := map[string][]parameter{}
	for path, operations := range api.Paths {
		for method, o := range operations {
			byPattern[strings.ToUpper(method)+" "+path] = slices.DeleteFunc(o.Parameters, func(p parameter) bool { return p.In != "query" })
		}
	}
	return byPattern
})

// findIgnored returns a problem for each part of a query that a route ignores.
func findIgnored(pattern, query string) (found []*problem) {
	known, described := queryParameters()[pattern]
	if !described {
		return nil
	}
	add := func(name, value, fault, allowed string) {
		found = append(found, &problem{
			Status: http.StatusBadRequest, Field: name, Value: fmt.Sprintf("%.*s", maxShown, value), Allowed: allowed,
			Detail: fmt.Sprintf("%s; want %s", fault, allowed),
		})
	}
	q, err := url.ParseQuery(query)
	if err != nil {
		add("query", query, "a part of the query cannot be read", "NAME=VALUE&NAME=VALUE, with %25 for % and %3B for ;")
	}
	for _, name := range slices.Sorted(maps.Keys(q)) {
		switch i := slices.IndexFunc(known, func(p parameter) bool { return p.Name == name }); {
		case i < 0:
			add(name, q.Get(name), fmt.Sprintf("parameter %+.*q is unknown", maxShown, name), listParameters(known))
		case len(q[name]) > 1 && known[i].Schema.Type != "array":
			add(name, q[name][1], fmt.Sprintf("parameter %q is repeated", name), "one value")
		}
	}
	return found[:min(len(found), maxWarnings)]
}

func listParameters(known []parameter) string {
	if len(known) == 0 {
		return "no parameters"
	}
	var names []string
	for _, p := range known {
		names = append(names, p.Name)
	}
	return strings.Join(names, ", ")
}

func describeIgnored(p *problem) string { return "ignored: " + p.Detail }

// joinProblems returns the warnings for a page.
func joinProblems(ignored []*problem) string {
	var texts []string
	for _, p := range ignored {
		texts = append(texts, describeIgnored(p))
	}
	return strings.Join(texts, ". ")
}

// strictHandling matches the preference of RFC 7240, section 4.4.
var strictHandling = regexp.MustCompile(`(?i)(^|,)\s*handling\s*=\s*"?strict"?\s*($|[,;])`)

// checkQuery names in the answer's header what a route ignores of the query.
func checkQuery(pattern string, answer answerer) answerer {
	return func(w http.ResponseWriter, r *http.Request, s *session) error {
		for _, p := range findIgnored(pattern, r.URL.RawQuery) {
			if slices.ContainsFunc(r.Header.Values("Prefer"), strictHandling.MatchString) {
				return p
			}
			w.Header().Add(warningHeader, describeIgnored(p))
		}
		return answer(w, r, s)
	}
}

// addWarnings repeats the warnings of the header in the document of a list, where people see them.
// Other documents stay as they are, because callers may send them back.
func addWarnings(w http.ResponseWriter, document any) any {
	if list, ok := document.(map[string]any); ok && w.Header().Get(warningHeader) != "" {
		list["warnings"] = w.Header().Values(warningHeader)
	}
	return document
}
