package release

import (
	"crypto/sha256"
	"fmt"
	"os"
	"strings"
	"testing"
)

// The last release. Its binaries exist, so what it and earlier releases can read never changes.
// Only the procedure for a release edits these values: see lab/e2e/releases/doc.go.
const (
	lastRelease       = V014
	lastReleaseCommit = "64daf739"
)

// releasedSettings begins the hash of testdata/settings-of-oldest.txt. A release moves the rows of
// the table of settings into that file.
const releasedSettings = "aea239761d43c0c0"

// adviseRow tells how to add a setting to the level that is not released yet.
func adviseRow(field, value string) string {
	return fmt.Sprintf("end the table in coordinator/release/settings.go with this row: {%q, %q, V0%d},", field, value, lastRelease+1)
}

// TestReleasedLevelsGainNoSetting fails for a new row with a released level. The leader would send
// a job with that setting to workers of that release, which cannot read it.
func TestReleasedLevelsGainNoSetting(t *testing.T) {
	for _, row := range settings {
		if row.since <= lastRelease {
			t.Errorf("version %s is released, and cannot read %s; instead, %s", row.since, row.field, adviseRow(row.field, row.value))
		}
	}
	oldest, err := os.ReadFile("testdata/settings-of-oldest.txt")
	if err != nil {
		t.Fatal(err)
	}
	if hash := fmt.Sprintf("%x", sha256.Sum256(oldest))[:16]; hash != releasedSettings {
		t.Errorf("testdata/settings-of-oldest.txt describes a release, but its hash is now %s; a new setting needs a row in settings.go", hash)
	}
}

// TestOwnLevelIsNotReleased fails if a release has been recorded, but its level is still open.
func TestOwnLevelIsNotReleased(t *testing.T) {
	script, err := os.ReadFile("../../scripts/released-build.sh")
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(string(script), "commit=${1:-"+lastReleaseCommit) {
		t.Errorf("scripts/released-build.sh names another release than %s; update the values at the top of this file", lastReleaseCommit)
	}
	if Own != lastRelease+1 {
		t.Errorf("Own is %s; expected the level after the last release, %s", Own, lastRelease)
	}
}
