package main

import (
	"os"
	"strings"
	"testing"
)

// TestVersionNumber checks the files that cannot read the number from VERSION.
func TestVersionNumber(t *testing.T) {
	number := strings.TrimSpace(versionNumber)
	for file, want := range map[string]string{
		"deploy/helm/ringleader/Chart.yaml": "\nversion: " + number + ".0\nappVersion: \"" + number + ".0\"\n",
		"examples/schedulers/argo.yaml":     "ringleader:" + number + ".0",
		"CHANGELOG.md":                      "\n## " + number + "\n",
	} {
		text, err := os.ReadFile("../../" + file)
		if err != nil || !strings.Contains(string(text), want) {
			t.Errorf("%s: %v; want %q in it", file, err, want)
		}
	}
}
