package cli

import (
	"github.com/spf13/cobra"

	"github.com/ringleader-dev/ringleader/internal/objection"
)

// AddWaiveFlag adds --waive to a command that raises objections of the given kinds. The flag
// refuses all other names.
func AddWaiveFlag(cmd *cobra.Command, waivers *objection.Waivers, possible ...objection.Kind) {
	value := &waiveValue{waivers: waivers, possible: possible}
	cmd.Flags().Var(value, "waive", "NAME: go on despite the objection with this name (repeatable)")
}

// waiveValue is the value of --waive. A name may contain commas, so each flag has only one.
type waiveValue struct {
	waivers  *objection.Waivers
	possible []objection.Kind
	names    []string
}

// Set implements pflag.Value.
func (v *waiveValue) Set(name string) error {
	v.names = append(v.names, name)
	*v.waivers = objection.OfFlags(v.names)
	return v.waivers.CheckNames(v.possible...)
}

// String implements pflag.Value.
func (v *waiveValue) String() string { return "" }

// Type implements pflag.Value.
func (v *waiveValue) Type() string { return "stringArray" }
