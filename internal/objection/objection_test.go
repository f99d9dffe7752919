package objection

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	settings = File.ObjectTo("settings.json", "it has changed", "use a new --dir")
	labels   = File.ObjectTo("my labels.npy", "it is longer", "restore it")
)

func TestOneErrorListsAllObjections(t *testing.T) {
	const listed = "objection file:settings.json: it has changed; use a new --dir. " +
		"objection file:my labels.npy: it is longer; restore it. To go on anyway: "
	for line, waivers := range map[string]Waivers{
		`--set 'what.program.waive=[precision, file:settings.json, "file:my labels.npy"]'`: OfJob([]string{"precision"}),
		`--waive file:settings.json --waive 'file:my labels.npy'`:                          {},
	} {
		err := waivers.Check(settings, labels, settings)
		if err == nil || err.Error() != listed+line {
			t.Errorf("got %v, expected %s", err, listed+line)
		}
		if got := List(fmt.Errorf("open job: %w", err)); !slices.Equal(got, []Objection{settings, labels}) {
			t.Errorf("the error has %v", got)
		}
	}
}

func TestWaiverCoversOnlyItsObjection(t *testing.T) {
	waivers := OfFlags([]string{"file:settings.json"})
	if err := waivers.Check(settings); err != nil {
		t.Errorf("a waived objection gives %v", err)
	}
	if got := List(waivers.Check(settings, labels)); !slices.Equal(got, []Objection{labels}) {
		t.Errorf("left are %v, expected only the labels", got)
	}
}

func TestUnknownWaivers(t *testing.T) {
	for name, allowed := range map[string]struct{ asFlag, inJob bool }{
		"file:a.json": {true, true},
		"file:a:b":    {true, true},
		"precision":   {false, true},
		"lab.hooks":   {false, true},
		"file:":       {},
		"files:a":     {},
		"no-such":     {},
		"*":           {},
		"":            {},
	} {
		if err := OfFlags([]string{name}).CheckNames(); (err == nil) != allowed.asFlag {
			t.Errorf("--waive %q: %v", name, err)
		}
		err := OfJob([]string{name}).CheckNames()
		if (err == nil) != allowed.inJob || err != nil && !strings.Contains(err.Error(), string(File)) {
			t.Errorf("a job that waives %q: %v", name, err)
		}
	}
	if err := OfFlags([]string{"file:a"}).CheckNames("other-kind"); err == nil {
		t.Error("a command takes a waiver for an objection that it never raises")
	}
}

func TestUnneededWaivers(t *testing.T) {
	waivers := OfJob([]string{"precision", "file:settings.json", "file:old.json"})
	notes := waivers.NoteUnneeded([]Objection{settings}, File)
	if len(notes) != 1 || !strings.Contains(notes[0], `what.program.waive has "file:old.json"`) {
		t.Errorf("notes %q, expected one about old.json", notes)
	}
}

func TestReferenceListsEveryKind(t *testing.T) {
	page, err := os.ReadFile("../../docs/reference/objections.md")
	if err != nil {
		t.Fatal(err)
	}
	var listed []Kind
	for _, row := range regexp.MustCompile("(?m)^\\| `([^`]+)` \\|").FindAllSubmatch(page, -1) {
		listed = append(listed, Kind(row[1]))
	}
	slices.Sort(listed)
	if known := slices.Sorted(slices.Values(kinds)); !slices.Equal(listed, known) {
		t.Errorf("the reference has rows for %q, and the code has %q", listed, known)
	}
}

func TestEveryKindIsListedAndIsNoPythonName(t *testing.T) {
	code, err := os.ReadFile("kinds.go")
	if err != nil {
		t.Fatal(err)
	}
	declared := regexp.MustCompile(`Kind = "(.*)"`).FindAllSubmatch(code, -1)
	if len(declared) != len(kinds) {
		t.Errorf("kinds.go declares %d kinds, and lists %d", len(declared), len(kinds))
	}
	for _, match := range declared {
		if k := Kind(match[1]); !slices.Contains(kinds, k) || pythonName.MatchString(string(k)) {
			t.Errorf("%s must be in kinds, and have a hyphen or a colon", k)
		}
	}
}

func TestObjectionsWithOneReasonShareASentence(t *testing.T) {
	other := File.ObjectTo("rates.json", settings.Reason, settings.Remedy)
	const expected = "objection file:settings.json, file:rates.json: it has changed; use a new --dir. To go on"
	if err := (Waivers{}).Check(settings, other); !strings.HasPrefix(err.Error(), expected) {
		t.Errorf("got %v", err)
	}
}

// redacted replaces the text of its cause, as an error does that hides a secret.
type redacted struct{ error }

func (redacted) Error() string   { return "***" }
func (r redacted) Unwrap() error { return r.error }

func TestObjectionsTravel(t *testing.T) {
	raised := OfJob(nil).Check(settings, labels)
	got := Decode(Encode(fmt.Errorf("open job: %w", raised)))
	if got == nil || got.Error() != raised.Error() || !slices.Equal(List(got), List(raised)) {
		t.Errorf("%v has arrived as %v", raised, got)
	}
	for _, text := range []string{Encode(nil), Encode(os.ErrExist), Encode(redacted{raised}), "{}", "["} {
		if err := Decode(text); err != nil {
			t.Errorf("%q has the objections %v", text, err)
		}
	}
}
