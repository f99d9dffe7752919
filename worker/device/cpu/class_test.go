package cpu

import "testing"

// TestSourceOfTheClass keeps an edit of a C file, even of a comment, from changing the numerics
// class unnoticed.
func TestSourceOfTheClass(t *testing.T) {
	const want = "afd526aa"
	if got := hashSource(source); got != want {
		t.Errorf("the C source has the hash %s, want %s; if users are meant to move their running jobs, "+
			"add that upgrade step to CHANGELOG.md, and the new hash here", got, want)
	}
}
