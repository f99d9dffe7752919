package main

import (
	"runtime/debug"
	"testing"
)

func TestChooseVersion(t *testing.T) {
	for _, c := range []struct{ linked, module, want string }{
		{"c3b923f1", "v1.2.0", "c3b923f1"},
		{"dev", "v0.0.0-20261225120000-c3b923f1abcd", "v0.0.0-20261225120000-c3b923f1abcd"},
		{"dev", "(devel)", "dev"},
		{"dev", "", "dev"},
	} {
		build := &debug.BuildInfo{Main: debug.Module{Version: c.module}}
		if got := chooseVersion(c.linked, build); got != c.want {
			t.Errorf("linked %q, module %q: %q, want %q", c.linked, c.module, got, c.want)
		}
	}
}
