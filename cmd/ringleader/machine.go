package main

import (
	_ "embed"
	"fmt"
	"regexp"
	"runtime"
	"runtime/debug"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ringleader-dev/ringleader/app/cli"
	"github.com/ringleader-dev/ringleader/worker/device/cpu"
	"github.com/ringleader-dev/ringleader/worker/device/cuda"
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
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "version",
		Short: "Print the version and the CPU's numerics class",
		Long: `
The version consists of the release number and, after a plus sign, the commit.

A job gives identical weights on all machines of one numerics class. "ringleader worker
--isa" puts different CPUs into one class.`,
		Example: "  ringleader version",
		RunE: func(cmd *cobra.Command, _ []string) error {
			dev, err := cpu.Open(cpu.Options{})
			if err != nil {
				return err
			}
			defer func() { _ = dev.Close() }() // fails only if memory is still allocated
			return cli.PrintValue(cmd.OutOrStdout(), asJSON, cli.Fields{"version": version, "go": runtime.Version(), "numerics_class": dev.Class()},
				"ringleader %s %s\nnumerics class of this machine's CPU: %s\n", version, runtime.Version(), dev.Class())
		},
	}
	return cli.AddJSONSwitch(cmd, &asJSON)
}

// libraryVersions returns the versions that manifests record: those that can change the bits of a
// gradient.
func libraryVersions() map[string]string { return map[string]string{"go": runtime.Version()} }

func newDevices() *cobra.Command {
	var asJSON bool
	var check deviceCheck
	cmd := &cobra.Command{
		Use:   "devices",
		Short: "List the devices of this machine for --device, or check its GPUs",
		Long: `
--check compares the recommender's loss and gradient on each GPU with the CPU's.
It then trains a small job twice on one GPU, and on all GPUs while a worker is
killed, and compares the weights. It compares cuBLASLt with Ringleader's own
products on a shard of the published size, twice, and trains and serves a small
ranker. If PyTorch is installed, it also trains a program through a kill, and
with and without the fused kernels.

The check is designed to take a few minutes, and prints a report in Markdown. Its
last lines say what will not work or will be slow on this machine, and how to
fix that. The exit code is 1 if a part fails, or if there is no GPU to check.

$RINGLEADER_CUBLASLT selects a file of cuBLASLt, here and in all other commands.`,
		Example: "  ringleader devices\n  ringleader devices --check",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if check.hasFlags(cmd) {
				return check.checkGPUs(cmd, asJSON)
			}
			dev, err := cpu.Open(cpu.Options{})
			if err != nil {
				return err
			}
			defer func() { _ = dev.Close() }() // fails only if memory is still allocated
			list := []cli.Fields{{"name": dev.Name(), "lanes": dev.Lanes(), "numerics_class": dev.Class()}}
			text := fmt.Sprintf("%-8s %d lanes, numerics class %s\n", dev.Name(), dev.Lanes(), dev.Class())
			gpus, err := cuda.List()
			if err != nil {
				list = append(list, cli.Fields{"name": "cuda", "error": err.Error()})
				text += fmt.Sprintf("%-8s none: %v\n", "cuda", err)
			}
			for _, g := range gpus {
				d := cli.Fields{"name": g.Name, "model": g.Model, "arch": g.Arch, "bytes": g.Bytes}
				text += fmt.Sprintf("%-8s %s, %s, %d MiB, ", g.Name, g.Model, g.Arch, g.Bytes>>20)
				if g.Problem != nil {
					d["error"] = g.Problem.Error()
					text += fmt.Sprintf("cannot be used: %v\n", g.Problem)
				} else {
					d["numerics_class"], d["products"] = g.Class, g.Products
					text += fmt.Sprintf("numerics class %s, products by %s\n", g.Class, g.Products)
					if g.Limit != nil {
						d["limit"] = g.Limit.Error()
						text += fmt.Sprintf("%-8s %v\n", "", g.Limit)
					}
				}
				if g.IsExclusive {
					d["exclusive"] = true
					text += fmt.Sprintf("%-8s admits one process at a time\n", "")
				}
				list = append(list, d)
			}
			return cli.PrintValue(cmd.OutOrStdout(), asJSON, list, "%s", text)
		},
	}
	check.registerFlags(cmd)
	return cli.AddJSONSwitch(cmd, &asJSON)
}
