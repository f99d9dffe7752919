package releases

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

// listings has the arguments with which each list and show command runs on the newest archive.
var listings = map[string][]string{
	"checkpoint list":  {"adamw", "nights", "tuesday"},
	"checkpoint show":  {"kiosk/ranker", "validated/step-best", "tuesday"},
	"coordinator list": {""},
	"job list":         {"", "--sweep tune", "--state failed", "--archived"},
	"job show":         {"finished", "failed", "waiting", "project", "tuesday", "tuesday-rest"},
	"queue list":       {""},
	"secret list":      {""},
	"token list":       {""},
	"token show":       {"--token-file new.token"},
	"worker list":      {""},
}

// A rewrite replaces a pattern in the output of the command lines that match another pattern.
type rewrite struct{ commands, pattern, replacement string }

// corrections turn wrong output of the last release into today's. Give each a comment with its
// reason, and empty the list at a release.
var corrections = []rewrite{
	// job show has two more rows behind the store. The second has the longest name of this job.
	{`^job show project$`, `(?m)^([a-z][a-z ]{9})  `, "${1}    "},
	{`^job show (finished|tuesday)$`, storeRow, "${0}device hours  0.0007\n"},
	{`^job show failed$`, storeRow, "${0}device hours  0.0006\n"},
	{`^job show project$`, storeRow, "${0}device hours  0.0010\n"},
	{`^job show (finished|failed|project|tuesday|tuesday-rest)$`, storeRow, "${0}inputs        all 35 examples\n"},
}

const storeRow = `(?m)^store  .*\n`

// volatile hides what differs between any two processes, and the widths of its columns.
var volatile = []rewrite{
	{`^(coordinator|worker) list`, `127(\.\d+){3}:\d+`, "HOST:PORT"},
	{`^(coordinator|job|worker) list`, `  +`, "  "},
	{`^coordinator list`, `(leads  |"index": )\d+`, "${1}0"},
	{`^worker list`, `("(?:cpus|memory_bytes)": )[\d.e-]+`, "${1}0"},
	{`^worker list`, `(gcc-[\d.]+)-[0-9a-f]{8}`, "$1"}, // TestSourceOfTheClass guards this hash
	{`^job list`, `  \d+[smhd]  `, "  AGE  "},
}

func applyRewrites(rewrites []rewrite, line, output string) string {
	for _, r := range rewrites {
		if regexp.MustCompile(r.commands).MatchString(line) {
			output = regexp.MustCompile(r.pattern).ReplaceAllString(output, r.replacement)
		}
	}
	return output
}

// TestEveryListingIsCompared takes the commands from their reference, which the binary generates.
func TestEveryListingIsCompared(t *testing.T) {
	reference, err := os.ReadFile("../../../docs/reference/commands.md")
	noError(t, err)
	var commands []string
	for _, heading := range regexp.MustCompile(`(?m)^#+ (.*\b(?:list|show))$`).FindAllSubmatch(reference, -1) {
		commands = append(commands, string(heading[1]))
	}
	slices.Sort(commands)
	if compared := slices.Sorted(maps.Keys(listings)); !slices.Equal(compared, commands) {
		t.Errorf("listings has %q; expected %q", compared, commands)
	}
}

// TestListingsOfTheLastRelease: scripts read these commands through a pipe, so on the same state
// the text must be that of the last release, and the JSON may only gain fields. Each binary is the
// client, the coordinator and the worker of its own copy of that state.
func TestListingsOfTheLastRelease(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	old, today := shareFolder(t)
	old.dir = unpack(t, recorded[len(recorded)-1])
	stop := old.startCoordinator()
	old.runCommand("token revoke --name leaver")
	old.writeFile("new.token", old.runCommand("token issue --role submitter --name new --queue research"))
	stop()
	noError(t, os.CopyFS(today.dir, os.DirFS(old.dir)))
	for _, s := range []*site{old, today} {
		s.startCoordinator()
		s.startWorker("--label rack=old")
		s.awaitIdleWorkers(1)
	}
	for command, variants := range listings {
		if help, _ := old.tryCommand(command, "--help"); !strings.Contains(help, "ringleader "+command) {
			t.Logf("the last release lacks %s", command)
			continue
		}
		for _, arguments := range variants {
			compareListing(old, today, command+" "+arguments)
		}
	}
}

// compareListing compares the text and the JSON of one command line.
func compareListing(old, today *site, line string) {
	readBoth := func(line string) (former, present string) {
		return applyRewrites(corrections, line, old.readListing(line)), today.readListing(line)
	}
	if former, present := readBoth(line); present != former {
		today.Errorf("%s prints\n%s\nand the last release prints\n%s", line, present, former)
	}
	former, present := readBoth(line + " --json")
	for _, change := range findChanges("", decodeJSON(old.T, former), decodeJSON(today.T, present)) {
		today.Errorf("%s --json: %s", line, change)
	}
}

func (s *site) readListing(line string) string {
	s.Helper()
	output := applyRewrites(volatile, line, strings.ReplaceAll(s.runCommand(line), s.dir, here))
	if strings.HasPrefix(line, "worker list") {
		output = strings.ReplaceAll(output, strings.Fields(s.runCommand("version"))[1], "VERSION")
	}
	return output
}

func decodeJSON(t *testing.T, text string) (document any) {
	t.Helper()
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.UseNumber()
	if err := decoder.Decode(&document); err != nil || decoder.More() {
		t.Fatalf("expected one JSON document: %v\n%s", err, text)
	}
	return document
}

// findChanges describes all differences between two JSON values, except for new fields.
func findChanges(path string, former, present any) (changes []string) {
	switch former := former.(type) {
	case map[string]any:
		if present, isObject := present.(map[string]any); isObject {
			for name, field := range former {
				if _, exists := present[name]; exists {
					changes = append(changes, findChanges(path+"."+name, field, present[name])...)
				} else {
					changes = append(changes, path+"."+name+" is gone")
				}
			}
			return changes
		}
	case []any:
		if present, isArray := present.([]any); isArray && len(present) == len(former) {
			for i := range former {
				changes = append(changes, findChanges(fmt.Sprintf("%s[%d]", path, i), former[i], present[i])...)
			}
			return changes
		}
	default:
		if former == present {
			return nil
		}
	}
	return []string{fmt.Sprintf("%s is %v, and was %v", path, present, former)}
}

func TestOnlyNewFieldsAreNoChange(t *testing.T) {
	former := decodeJSON(t, `[{"step": 1, "best": null, "runs": []}]`)
	for present, expected := range map[string]int{
		`[{"step": 1, "best": null, "runs": [], "new": 1}]`: 0,
		`[{"step": 2, "best": null, "runs": []}]`:           1,
		`[{"step": "1", "best": {}, "runs": null}]`:         3,
		`[{"step": 1, "runs": [1]}]`:                        2,
	} {
		if changes := findChanges("", former, decodeJSON(t, present)); len(changes) != expected {
			t.Errorf("%s: %q; expected %d changes", present, changes, expected)
		}
	}
}
