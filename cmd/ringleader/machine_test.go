package main

import (
	"runtime/debug"
	"strings"
	"testing"
)

func TestChooseVersion(t *testing.T) {
	number := strings.TrimSpace(versionNumber)
	for _, c := range []struct{ linked, module, want string }{
		{"c3b923f1", "v1.2.0", number + "+c3b923f1"},
		{"v" + number + ".0", "", number + ".0"},
		{"v" + number + ".0-3-gc3b923f1", "", number + ".0-3-gc3b923f1"},
		{"v0.4.0-3-gc3b923f1", "", number + "+v0.4.0-3-gc3b923f1"},
		{"v" + number + "1.0", "", number + "+v" + number + "1.0"},
		{"dev", "v" + number + ".1", number + ".1"},
		{"dev", "v0.0.0-20261225120000-c3b923f1abcd", number + "+c3b923f1abcd"},
		{"dev", "v0.4.1-0.20261225120000-c3b923f1abcd", number + "+c3b923f1abcd"},
		{"dev", "(devel)", number + "+dev"},
		{"dev", "", number + "+dev"},
	} {
		build := &debug.BuildInfo{Main: debug.Module{Version: c.module}}
		if got := chooseVersion(c.linked, build); got != c.want {
			t.Errorf("linked %q, module %q: %q, want %q", c.linked, c.module, got, c.want)
		}
	}
}
