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
	AddedAs  []string          // the type of each; Action for those beyond its end
	Action   string            // type of the next added action
	Pins     string            // ITEM=PLACE,...
	Limit    string            // CATEGORY=ITEMS
	Request  string            // id from which exploration draws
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
	c.AddedAs = v["as"]
	c.Pins, c.Limit, c.Request = v.Get("pins"), v.Get("limit"), v.Get("request")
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
		"surface": {c.Surface}, "arm": {c.Arm}, "as": c.AddedAs, "pins": {c.Pins}, "limit": {c.Limit}, "request": {c.Request},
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
	c.AddedAs = append(slices.Clip(c.AddedAs), c.Action)
	return c
}

// completeTypes gives each added action exactly one type.
func (c *choice) completeTypes() {
	for len(c.AddedAs) < len(c.Added) {
		c.AddedAs = append(c.AddedAs, c.Action)
	}
	c.AddedAs = c.AddedAs[:len(c.Added)]
}

// addRules gives a request the chosen pins and limit.
func (c choice) addRules(r *Request) (err error) {
	for text := range strings.SplitSeq(c.Pins, ",") {
		if strings.TrimSpace(text) == "" {
			continue
		}
		var pin Pin
		if pin.Item, pin.Place, err = cutCount(text); err != nil {
			return badRequest("pins has %.100q: want ITEM=PLACE, with commas between several", text)
		}
		r.Pins = append(r.Pins, pin)
	}
	r.Limit, err = ParseLimit(strings.TrimSpace(c.Limit))
	return err
}

// withUser returns the choice for another user, or for a new visitor if the id is empty.
func (c choice) withUser(id string) choice {
	c.User, c.Visitor = id, id == ""
	c.Added, c.AddedAs = nil, nil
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

// listFields makes a field for each feature that the reader has set, that got its default, or by
// which a score multiplies.
func (p *page) listFields(defaults []string) {
	names := slices.AppendSeq(slices.Concat(defaults, p.numbers), maps.Keys(p.Features))
	slices.Sort(names)
	p.Fields = nil
	for _, name := range slices.Compact(names) {
		p.Fields = append(p.Fields, featureField{name, p.Features[name], slices.Contains(defaults, name)})
	}
}
