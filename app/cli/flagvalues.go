package cli

import (
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// PrepareFlags gives the values of flags the names that the help shows, and lets commands refuse to
// run without a flag that they need. The usage of a flag says both: "DIR: directory of the run
// (required)".
func PrepareFlags(flags *pflag.FlagSet) {
	flags.SortFlags = false
	flags.VisitAll(func(f *pflag.Flag) {
		if _, done := f.Value.(*namedValue); done {
			return
		}
		if strings.Contains(f.Usage, "(required)") {
			f.Annotations = map[string][]string{cobra.BashCompOneRequiredFlag: {"true"}}
		}
		if list, ok := f.Value.(pflag.SliceValue); ok && f.Value.Type() == "stringSlice" {
			f.Value = &listValue{f.Value, list}
		}
		name, usage, found := strings.Cut(f.Usage, ": ")
		if found && name == strings.ToUpper(name) {
			f.Value, f.Usage = &namedValue{f.Value, name}, usage
			f.DefValue = strings.Trim(f.DefValue, "[]") // of lists
		}
	})
}

// listValue is a list with commas, without the blanks around its elements: "a, b".
type listValue struct {
	pflag.Value
	list pflag.SliceValue
}

// Set implements pflag.Value.
func (v *listValue) Set(text string) error {
	if err := v.Value.Set(text); err != nil {
		return err
	}
	return v.list.Replace(TrimList(v.list.GetSlice()))
}

// TrimList removes the blanks around the elements of a list, and empty elements.
func TrimList(list []string) (trimmed []string) {
	for _, element := range list {
		if element = strings.TrimSpace(element); element != "" {
			trimmed = append(trimmed, element)
		}
	}
	return trimmed
}

// namedValue is a value of a flag whose type the help shows as a name.
type namedValue struct {
	pflag.Value
	name string
}

// Type implements pflag.Value.
func (v *namedValue) Type() string { return v.name }
