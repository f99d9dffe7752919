package importer

import "testing"

func TestMayMatch(t *testing.T) {
	for pattern, want := range map[string]bool{
		"": true, "logs": true, "logs/*": true, "logs/**/*.txt": true, "logs/*/2019/old.txt": true,
		"logs/**/*.csv": false, "logs/*/2026/*": false, "logs/*/*/*/*": false, "log": false,
	} {
		if got := mayMatch(splitPath("/"+pattern), splitPath("logs/test//2019/old.txt")); got != want {
			t.Errorf("%q: %t, want %t", pattern, got, want)
		}
	}
}
