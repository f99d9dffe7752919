package main

import (
	_ "embed"
	"fmt"
	"regexp"
	"runtime"
	"runtime/debug"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ringleader-dev/ringleader/device/cpu"
	"github.com/ringleader-dev/ringleader/device/cuda"
)

// versionNumber is the only source of the number, also for packages.
//
//go:embed VERSION
var versionNumber string

// version names this build. The linker may set it to what git describes, and main completes it.
var version = unknownVersion

const unknownVersion = "dev"

// pseudoVersion matches the beginning of the version that Go gives to a commit without a tag.
var pseudoVersion = regexp.MustCompile(`^.*[-.]\d{14}-`)

// chooseVersion returns the number of the version, and after a plus the commit, unless that has the
// number as its tag. Two builds must differ here: the leader checks workers of another version.
// go install MODULE@VERSION sets nothing in the linker, and records the module's version instead.
func chooseVersion(linked string, build *debug.BuildInfo) string {
	if linked == unknownVersion && build != nil && build.Main.Version != "" && build.Main.Version != "(devel)" {
		linked = pseudoVersion.ReplaceAllString(build.Main.Version, "")
	}
	number, tag := strings.TrimSpace(versionNumber), strings.TrimPrefix(linked, "v")
	if rest, ok := strings.CutPrefix(tag, number); ok && (rest == "" || strings.ContainsAny(rest[:1], ".+-")) {
		return tag
	}
	return number + "+" + linked
}

func newVersion() *cobra.Command {
	return &cobra.Command{
		Use:   "version",
		Short: "Print the version and the CPU's numerics class",
		Long: `
The version is a number, and after a plus the commit of the build.

Jobs give the same bits on all machines of one numerics class. "ringleader
worker --isa" puts different CPUs into one class.`,
		Example: "  ringleader version",
		RunE: func(cmd *cobra.Command, _ []string) error {
			dev, err := cpu.Open(cpu.Options{})
			if err != nil {
				return err
			}
			defer func() { _ = dev.Close() }() // fails only if memory is still allocated
			_, err = fmt.Fprintf(cmd.OutOrStdout(), "ringleader %s %s\nnumerics class of this machine's CPU: %s\n", version, runtime.Version(), dev.Class())
			return err
		},
	}
}

// libraryVersions returns the versions that manifests record: those that can change the bits of a
// gradient.
func libraryVersions() map[string]string { return map[string]string{"go": runtime.Version()} }

func newDevices() *cobra.Command {
	return &cobra.Command{
		Use:     "devices",
		Short:   "List the devices of this machine for --device",
		Example: "  ringleader devices",
		RunE: func(cmd *cobra.Command, _ []string) error {
			out := cmd.OutOrStdout()
			dev, err := cpu.Open(cpu.Options{})
			if err != nil {
				return err
			}
			defer func() { _ = dev.Close() }() // fails only if memory is still allocated
			fmt.Fprintf(out, "%-8s %d lanes, numerics class %s\n", dev.Name(), dev.Lanes(), dev.Class())
			gpus, err := cuda.List()
			if err != nil {
				_, err = fmt.Fprintf(out, "%-8s none: %v\n", "cuda", err)
				return err
			}
			for _, g := range gpus {
				if g.Problem != nil {
					fmt.Fprintf(out, "%-8s %s, %s, %d MiB, cannot be used: %v\n", g.Name, g.Model, g.Arch, g.Bytes>>20, g.Problem)
					continue
				}
				fmt.Fprintf(out, "%-8s %s, %s, %d MiB, numerics class %s, products by %s\n", g.Name, g.Model, g.Arch, g.Bytes>>20, g.Class, g.Products)
			}
			return nil
		},
	}
}
