package main

import (
	"cmp"
	"fmt"
	"log/slog"
	"os"
	"slices"

	"github.com/spf13/pflag"

	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/sandbox"
)

// sandboxFlags are the flags of worker that confine programs.
type sandboxFlags struct {
	mode        string
	hide, allow []string

	failure error // why the mode auto confines no program; set by openSandbox
}

func (s *sandboxFlags) registerFlags(f *pflag.FlagSet) {
	f.StringVar(&s.mode, "sandbox", "auto",
		"MODE: hide the worker's secrets and other jobs' files from programs: auto (if the kernel cannot, run only administrators' programs), on (refuse to start if it cannot), off")
	f.StringArrayVar(&s.hide, "sandbox-hide", nil, "PATH: additional file or folder that programs can neither read nor change (repeatable)")
	f.StringArrayVar(&s.allow, "sandbox-allow", nil, "PATH: file or folder below a hidden one that programs may read and change (repeatable)")
}

// openSandbox returns the sandbox in which the worker starts programs.
func (w *workerFlags) openSandbox(log *slog.Logger) (*sandbox.Sandbox, error) {
	s := &w.sandbox
	if !slices.Contains([]string{"auto", "on", "off"}, s.mode) {
		return nil, exitcode.With(exitcode.Usage, fmt.Errorf("--sandbox %q: want auto, on or off", s.mode))
	}
	if s.mode == "off" && len(s.hide) > 0 {
		return nil, exitcode.With(exitcode.Usage, fmt.Errorf("--sandbox-hide %s: --sandbox off hides nothing; want auto or on", s.hide[0]))
	}
	if s.mode == "off" || !w.programs {
		return sandbox.Unconfined(w.programUser()), nil
	}
	if err := sandbox.Check(); err != nil && s.mode == "on" {
		return nil, exitcode.With(exitcode.Input, fmt.Errorf("--sandbox on: %w", err))
	} else if err != nil {
		s.failure = fmt.Errorf("this worker has no sandbox, so it runs only administrators' programs: %w. "+
			"With --sandbox off it runs all, and they can read its key and other jobs' files", err)
		log.Warn(s.failure.Error())
	}
	for _, path := range slices.Concat(s.hide, s.allow) {
		if _, err := os.Stat(path); err != nil {
			log.Warn("a path of --sandbox-hide or --sandbox-allow is missing", "error", err)
		}
	}
	box := sandbox.New(sandbox.Config{
		User: w.programUser(), Allow: s.allow, Spare: cmp.Or(w.cache, w.dir), Environment: os.Environ(),
		Hide: append(w.listOwn(), s.hide...),
	})
	if box.Closes(sandbox.SharedMemory) {
		log.Warn("programs cannot use " + sandbox.SharedMemory + ", which multiprocessing needs, because a hidden path lies in it; move --dir, --cache and --token-file elsewhere")
	}
	return box, nil
}

// listOwn returns the files and folders that flags give to the worker. Some may be empty.
func (w *workerFlags) listOwn() []string {
	return []string{w.cluster.tokenFile, w.metrics.passwordFile, w.dir, w.cache}
}

// listPrivate returns the places that submitters may not name. Those of --sandbox-hide are not
// among them, because that flag also hides stores and data sets.
func (w *workerFlags) listPrivate() []string {
	return append(w.listOwn(), sandbox.FindCredentials(os.Environ())...)
}

// hideStores returns a function that hides a folder of stores. Programs have no keys for S3.
func hideStores(box *sandbox.Sandbox) func(url string) {
	return func(url string) {
		if path, err := open.LocalPath(url); err == nil {
			box.Hide(path)
		}
	}
}
