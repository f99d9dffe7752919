package server

import (
	"maps"
	"math"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/ringleader-dev/ringleader/dataset/served"
)

// choice is what the reader of the page has chosen.
type choice struct {
	User     string
	Visitor  bool              // without a User, show a new visitor instead of the first example
	Added    []string          // items, oldest first
	Action   string            // type of the added actions
	New      bool              // leave out items of the user's actions
	Surface  string            // where the items are shown, for the ranker
	Arm      string            // empty: the user's own
	Features map[string]string // for all items
	Find     string            // text of the search for items
}

// featureKey precedes the name of a feature in the address.
const featureKey = "feature."

func readChoice(v url.Values) choice {
	c := choice{
		User: v.Get("user"), Added: v["add"], Action: v.Get("action"), New: v.Get("new") != "", Surface: v.Get("surface"),
		Arm: v.Get("arm"), Features: map[string]string{}, Find: strings.TrimSpace(v.Get("find")),
	}
	c.Visitor = c.User == "" && v.Get("visitor") != ""
	for key := range v {
		if name, isFeature := strings.CutPrefix(key, featureKey); isFeature && strings.TrimSpace(v.Get(key)) != "" {
			c.Features[name] = strings.TrimSpace(v.Get(key))
		}
	}
	return c
}

// Values returns the choice without the search, and without the keys that a form sets itself. A key
// that ends with a dot stands for all that begin with it.
func (c choice) Values(without ...string) url.Values {
	flag := map[bool]string{true: "1"}
	v := url.Values{
		"user": {c.User}, "visitor": {flag[c.Visitor]}, "add": c.Added, "action": {c.Action}, "new": {flag[c.New]},
		"surface": {c.Surface}, "arm": {c.Arm},
	}
	for name, value := range c.Features {
		v.Set(featureKey+name, value)
	}
	maps.DeleteFunc(v, func(key string, values []string) bool {
		return slices.Equal(values, []string{""}) || slices.Contains(without, key) || strings.HasPrefix(key, featureKey) && slices.Contains(without, featureKey)
	})
	return v
}

// link returns the address of the page for a choice.
func (c choice) link() string { return "/?" + c.Values().Encode() }

// withAdded returns the choice with one more action.
func (c choice) withAdded(item string) choice {
	c.Added = append(slices.Clip(c.Added), item)
	return c
}

// withUser returns the choice for another user, or for a new visitor if the id is empty.
func (c choice) withUser(id string) choice {
	c.User, c.Visitor, c.Added = id, id == "", nil
	return c
}

// makeFeatures gives a value that looks like a number both forms, because only a ranker knows
// whether its feature is a category.
func (c choice) makeFeatures() map[string]served.Feature {
	features := map[string]served.Feature{}
	for name, text := range c.Features {
		number, err := strconv.ParseFloat(text, 64)
		if err != nil {
			number = math.NaN()
		}
		features[name] = served.Feature{Numbers: []float64{number}, Texts: []string{text}}
	}
	return features
}

// featureField is a field of the form in which the reader sets a feature.
type featureField struct {
	Name, Value string
	IsDefault   bool // see Response.DefaultFeatures
}

// listFields makes a field for each feature that the reader has set, or that got its default.
func (p *page) listFields(defaults []string) {
	names := slices.AppendSeq(slices.Clone(defaults), maps.Keys(p.Features))
	slices.Sort(names)
	p.Fields = nil
	for _, name := range slices.Compact(names) {
		p.Fields = append(p.Fields, featureField{name, p.Features[name], slices.Contains(defaults, name)})
	}
}
