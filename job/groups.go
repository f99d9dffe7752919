package job

import (
	"encoding/json"
	"fmt"
	"reflect"
	"regexp"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/ringleader-dev/ringleader/internal/strictjson"
	"github.com/ringleader-dev/ringleader/job/internal/check"
)

// ParameterGroup gives some parameters their own settings of the optimizer. A nil field changes
// nothing. Of several groups that match a parameter, a later one overrides an earlier one.
type ParameterGroup struct {
	// pattern of the parameters' whole names, in which * stands for any text
	Params string `yaml:"params" json:"params"`
	// in the place of Optimizer.LR, with the same schedule; 0 keeps the parameters as they are
	LR *float64 `yaml:"lr" json:"lr,omitempty"`
	// in the place of Optimizer.WeightDecay, also for parameters that are no matrices
	WeightDecay *float64 `yaml:"weight_decay" json:"weight_decay,omitempty"`
}

// Matches tells whether the parameter with this name belongs to the group.
func (g ParameterGroup) Matches(name string) bool {
	part, pattern, more := strings.Cut(g.Params, "*")
	if !more {
		return name == part
	}
	rest, found := strings.CutPrefix(name, part)
	for found {
		if part, pattern, more = strings.Cut(pattern, "*"); !more {
			return strings.HasSuffix(rest, part)
		}
		_, rest, found = strings.Cut(rest, part)
	}
	return false
}

// ParameterGroups is a list of groups as JSON, so that jobs can be compared with ==. No groups are
// the empty text.
type ParameterGroups string

// Limits of groups, which coordinators keep in their log.
const (
	maxGroups  = 256
	maxPattern = 256 // bytes
)

// ParameterGroupsOf encodes groups. It returns an error if a number is not finite.
func ParameterGroupsOf(list ...ParameterGroup) (ParameterGroups, error) {
	if len(list) == 0 {
		return "", nil
	}
	text, err := json.Marshal(list)
	return ParameterGroups(text), err
}

// List returns the groups in their order. The groups of a valid job give no error.
func (g ParameterGroups) List() (list []ParameterGroup, err error) {
	if g != "" {
		err = strictjson.Decode(strings.NewReader(string(g)), &list)
	}
	return list, err
}

// MarshalJSON writes the list itself, not a text with it.
func (g ParameterGroups) MarshalJSON() ([]byte, error) {
	if g == "" {
		return []byte("[]"), nil
	}
	return []byte(g), nil
}

// UnmarshalJSON reads what MarshalJSON writes.
func (g *ParameterGroups) UnmarshalJSON(text []byte) error {
	list, err := ParameterGroups(text).List()
	if err != nil {
		return fmt.Errorf("read groups of parameters: %w", err)
	}
	*g, err = ParameterGroupsOf(list...)
	return err
}

// decodeGroups replaces groups by a YAML list.
func (d *decoder) decodeGroups(path string, n *yaml.Node, groups *ParameterGroups) {
	if n.Kind != yaml.SequenceNode && n.Tag != "!!null" {
		d.addError(n, &FieldError{
			path, fmt.Sprintf(`is %s; want a list, as in [{params: "*.bias", lr: 0.01}]`, describeNode(n)),
		})
		return
	}
	list := make([]ParameterGroup, len(n.Content))
	for i, item := range n.Content {
		d.decodeMapping(fmt.Sprintf("%s[%d]", path, i), item, reflect.ValueOf(&list[i]).Elem())
	}
	var err error
	if *groups, err = ParameterGroupsOf(list...); err != nil {
		d.addError(n, &FieldError{path, "has a number that is not finite; want finite ones"})
	}
	d.markGiven(path, n)
}

// bareStar matches a pattern that YAML takes for an alias.
var bareStar = regexp.MustCompile(`params: *\*`)

// findBareStar advises on a file that YAML cannot read.
func findBareStar(doc []byte) string {
	if bareStar.Match(doc) {
		return `; a pattern that begins with * needs quotes, as in params: "*.bias"`
	}
	return ""
}

func (c *checker) checkGroups(field string, o *Optimizer) {
	list, err := o.Groups.List()
	if err != nil {
		c.AddError(field, "is %q; want a list of groups in JSON: %v", check.ClipText(string(o.Groups)), err)
		return
	}
	if len(list) > maxGroups {
		c.AddError(field, "has %d groups; want at most %d", len(list), maxGroups)
		return
	}
	for i, g := range list {
		at := fmt.Sprintf("%s[%d]", field, i)
		if g.Params == "" || len(g.Params) > maxPattern || !check.IsPrintable(g.Params) {
			c.AddError(at+".params", `is %q; want a pattern of names, as in "head.*", of 1 to %d bytes`,
				check.ClipText(g.Params), maxPattern)
		}
		if g.LR == nil && g.WeightDecay == nil {
			c.AddError(at, "changes nothing; want lr, weight_decay or both")
		}
		if g.LR != nil {
			c.CheckNumber(at+".lr", *g.LR, *g.LR >= 0 && *g.LR <= o.maxLR(),
				fmt.Sprintf("at least 0, at most %g", o.maxLR()))
		}
		if g.WeightDecay != nil {
			c.checkDecay(at+".weight_decay", *g.WeightDecay, o)
		}
	}
}
