package main

import (
	"archive/zip"
	"fmt"
	"io"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/printable"
)

// legacyTorchMagic is the pickled number with which torch.save began its files before PyTorch 1.6.
const legacyTorchMagic = "\x8a\x0a\x6c\xfc\x9c\x46\xf9\x20\x6a\xa8\x50\x19"

// isTorchFile reports whether torch.save has written a file, whatever its name is.
func isTorchFile(file string) bool {
	f, err := os.Open(file)
	if err != nil {
		return false // the import reports it
	}
	defer f.Close()
	head, _ := io.ReadAll(io.LimitReader(f, 32))
	if !strings.HasPrefix(string(head), "PK\x03\x04") {
		return strings.Contains(string(head), legacyTorchMagic)
	}
	archive, err := zip.OpenReader(file)
	if err != nil {
		return false
	}
	defer archive.Close()
	return slices.ContainsFunc(archive.File, func(f *zip.File) bool { return path.Base(f.Name) == "data.pkl" })
}

// refuseTorchFile says how to convert a file of torch.save. It returns nil for any other file.
func refuseTorchFile(file string) error {
	if !isTorchFile(file) {
		return nil
	}
	return exitcode.With(exitcode.Input, fmt.Errorf("%s is a pickle from torch.save; want a safetensors file; convert it in Python with "+
		"`import torch, safetensors.torch; state = torch.load(%q, map_location=\"cpu\", weights_only=True); "+
		"safetensors.torch.save_file({k: v.contiguous().clone() for k, v in state.items()}, \"model.safetensors\")`; "+
		"if the file has more than the model, take its entry, such as state[\"model\"] or state[\"state_dict\"]; "+
		"to keep the optimizer's state too, see docs/guides/trainer/migrating.md", file, file))
}

// noteSafetensors names the format of an exported file, unless its name does.
func noteSafetensors(file string) {
	if !strings.HasSuffix(file, ".safetensors") {
		printNotes(stderr, []string{printable.Escape(file) + " has the safetensors format; read it with safetensors.torch.load_file, not torch.load"})
	}
}
