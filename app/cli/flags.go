package cli

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/worker/device/devices"
)

// AddDeviceFlags adds the flags that select a device.
func AddDeviceFlags(cmd *cobra.Command, o *devices.DeviceOptions) {
	f := cmd.Flags()
	f.StringVar(&o.Name, "device", "cpu", "DEVICE: "+devices.DeviceNames)
	f.StringVar(&o.ISA, "isa", "", "NAME: limit the instruction set, to get identical results on different CPUs: avx2, avx512, avx512_bf16, amx (default: the best that the CPU has)")
	f.BoolVar(&o.OwnProducts, "own-products", false, "multiply on a GPU without cuBLASLt, to get identical results on different GPUs")
}

// AddProgramsFlag is for commands that compute with the network of a checkpoint.
func AddProgramsFlag(cmd *cobra.Command, opener *open.Opener) {
	cmd.Flags().BoolVar(&opener.Programs, "allow-programs", false, "run the checkpoint's program, which is arbitrary code")
}

// NoteUnused says of each given flag that it has no effect. A refusal would break scripts that
// have it.
func NoteUnused(cmd *cobra.Command, when string, flags ...string) {
	for _, name := range flags {
		if cmd.Flags().Changed(name) {
			fmt.Fprintf(cmd.ErrOrStderr(), "ringleader: note: --%s has no effect %s\n", name, when)
		}
	}
}
