package cli

import (
	"github.com/spf13/cobra"

	"github.com/ringleader-dev/ringleader/internal/objection"
)

// AddWaiveFlag adds --waive to a command that raises objections of the given kinds. The flag
// refuses all other names. Several parts of a command may call it, each with its own kinds.
func AddWaiveFlag(cmd *cobra.Command, waivers *objection.Waivers, possible ...objection.Kind) {
	if cmd.Flags().Lookup("waive") == nil {
		cmd.Flags().Var(&waiveValue{}, "waive", "NAME: go on despite the objection with this name (repeatable)")
	}
	given := cmd.Flags().Lookup("waive").Value
	if named, ok := given.(*namedValue); ok {
		given = named.Value
	}
	value := given.(*waiveValue)
	*waivers = objection.Waivers{}
	value.targets = append(value.targets, waivers)
	value.possible = append(value.possible, possible...)
}

// waiveValue is the value of --waive. A name may contain commas, so each flag has only one.
type waiveValue struct {
	targets  []*objection.Waivers
	possible []objection.Kind
	names    []string
}

// Set implements pflag.Value.
func (v *waiveValue) Set(name string) error {
	v.names = append(v.names, name)
	waivers := objection.OfFlags(v.names)
	for _, target := range v.targets {
		*target = waivers
	}
	return waivers.CheckNames(v.possible...)
}

// String implements pflag.Value.
func (v *waiveValue) String() string { return "" }

// Type implements pflag.Value.
func (v *waiveValue) Type() string { return "stringArray" }
