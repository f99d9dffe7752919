package identity

import (
	"encoding/base64"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/internal/testkit/powercut"
)

func writeFile(t *testing.T, path string, mode os.FileMode, lines ...Secret) {
	t.Helper()
	text := ""
	for _, l := range lines {
		text += string(l) + "\n"
	}
	if err := os.WriteFile(path, []byte(text), mode); err != nil {
		t.Fatal(err)
	}
	if err := os.Chmod(path, mode); err != nil { // for each umask
		t.Fatal(err)
	}
}

func TestTokenFilesThatAreRefused(t *testing.T) {
	ring, key := New(), NewClusterKey()
	worker := must[Secret](t)(ring.NewWorkerKey())
	changed := []byte(key)
	changed[10] ^= 1
	for name, tc := range map[string]struct {
		mode  os.FileMode
		lines []Secret
		want  string
	}{
		"empty":                    {0o600, nil, "ringleader token new"},
		"a typing error":           {0o600, []Secret{Secret(changed)}, "missing or changed"},
		"the end is missing":       {0o600, []Secret{key[:len(key)-2]}, "missing or changed"},
		"too short":                {0o600, []Secret{"0123456789abcdef"}, "can be guessed"},
		"a repeated character":     {0o600, []Secret{Secret(strings.Repeat("ab", 20))}, "can be guessed"},
		"a sentence":               {0o600, []Secret{"correct horse battery staple and some more"}, "spaces"},
		"quotes":                   {0o600, []Secret{`"` + key + `"`}, "alone in its line"},
		"a line of an env file":    {0o600, []Secret{"TOKEN=" + key}, "alone in its line"},
		"base64":                   {0o600, []Secret{Secret(base64.StdEncoding.EncodeToString([]byte(key + "\n")))}, "base64"},
		"UTF-16":                   {0o600, []Secret{Secret("\xff\xfe" + strings.Join(strings.Split(string(key), ""), "\x00") + "\x00")}, "plain text"},
		"a worker key among keys":  {0o600, []Secret{key, worker}, "secret 2 is a worker key"},
		"a typing error in a line": {0o600, []Secret{key, Secret(changed)}, "secret 2"},
	} {
		path := filepath.Join(t.TempDir(), "token")
		writeFile(t, path, tc.mode, tc.lines...)
		_, err := Open(path, slog.New(slog.DiscardHandler))
		if err == nil || !strings.Contains(err.Error(), tc.want) || !strings.Contains(err.Error(), path) {
			t.Errorf("%s: %v, want a text with %q", name, err, tc.want)
		}
		for _, l := range tc.lines {
			if err != nil && strings.Contains(err.Error(), string(l)) {
				t.Errorf("%s: the error tells the secret: %v", name, err)
			}
		}
	}
}

// MakePrivate protects a key that was written with the usual umask. Open only warns: other users
// may need the file.
func TestMakePrivate(t *testing.T) {
	for _, tc := range []struct {
		text       Secret
		mode, want os.FileMode
		warned     bool
	}{
		{NewClusterKey(), 0o644, 0o600, true},
		{NewClusterKey(), 0o640, 0o600, true},
		{NewClusterKey(), 0o400, 0o400, false},
	} {
		path := filepath.Join(t.TempDir(), "token")
		writeFile(t, path, tc.mode, tc.text)
		k := must[*Keyring](t)(Open(path, nil))
		if (k.Warning() != "") != tc.warned {
			t.Errorf("mode %04o: warning %q", tc.mode, k.Warning())
		}
		if got := must[os.FileInfo](t)(os.Stat(path)).Mode().Perm(); got != tc.mode {
			t.Errorf("Open changed the mode %04o to %04o", tc.mode, got)
		}
		k.MakePrivate()
		if got := must[os.FileInfo](t)(os.Stat(path)).Mode().Perm(); got != tc.want {
			t.Errorf("mode %04o became %04o, want %04o", tc.mode, got, tc.want)
		}
	}
}

// The key of earlier documentation, and what a Helm chart generates.
func TestPlainKeysOfGeneratorsAreAccepted(t *testing.T) {
	for _, key := range []Secret{"q7+Rk0o1Vn3mZ6mTtWbXh2yF4LsDcE9A", "Zk3mWq8RtY1nBv6XcL0pJh5GfD2sAa7Ue9Ii4Oo8Kk3"} {
		if _, err := NewKeyring(key); err != nil {
			t.Errorf("%d characters: %v", len(key), err)
		}
	}
}

// TestMarksOfEditors checks that the same key is read from files that other systems have written.
func TestMarksOfEditors(t *testing.T) {
	key := NewClusterKey()
	for _, text := range []Secret{key, "\ufeff" + key + "\r", "\r\n  " + key + " \r"} {
		path := filepath.Join(t.TempDir(), "token")
		writeFile(t, path, 0o600, text)
		have := must[*Keyring](t)(Open(path, nil)).currentKeys().credentials
		want := must[*credential](t)(parseCredential(key))
		if len(have) != 1 || have[0].coordinators != want.coordinators {
			t.Errorf("%q: another key", strings.ReplaceAll(string(text), string(key), "KEY"))
		}
	}
}

// The cluster's key changes in three steps, each of them one process after the other. At any moment
// every process can call every other.
func TestKeyChangesWhileProcessesCallOneAnother(t *testing.T) {
	before, after := NewClusterKey(), NewClusterKey()
	dir := t.TempDir()
	var rings []*Keyring
	var who []*Identity
	write := func(i int, lines ...Secret) {
		path := filepath.Join(dir, string(rune('a'+i)))
		// A new file in the place of the old one, as tools write files; so the change shows at
		// once.
		writeFile(t, path+".new", 0o600, lines...)
		if err := os.Rename(path+".new", path); err != nil {
			t.Fatal(err)
		}
	}
	for i := range 3 {
		write(i, before)
		rings = append(rings, must[*Keyring](t)(Open(filepath.Join(dir, string(rune('a'+i))), slog.New(slog.DiscardHandler))))
		who = append(who, must[*Identity](t)(rings[i].Coordinator(string(rune('A'+i)))))
	}
	ci := person(t, rings[0], Submitter, "ci")
	allTalk := func(step string) {
		t.Helper()
		for i, a := range who {
			for _, b := range who {
				if got := shake(t, a, b, Raft, Coordinator, b.name); got.client != nil || got.server != nil {
					t.Fatalf("%s: %s calls %s: client %v, server %v", step, a, b, got.client, got.server)
				}
			}
			if got := shake(t, ci, who[i], GRPC, Coordinator, ""); (got.client == nil) != (step != "removed") {
				t.Fatalf("%s: a token of the old key at %s: %v", step, who[i], got.client)
			}
		}
	}
	for _, step := range []struct {
		name  string
		lines []Secret
	}{{"added", []Secret{before, after}}, {"moved", []Secret{after, before}}} {
		for i := range who {
			write(i, step.lines...)
			allTalk(step.name)
		}
	}
	for i := range who {
		write(i, after)
	}
	allTalk("removed")
	stale := must[*Identity](t)(must[*Keyring](t)(NewKeyring(before)).Coordinator("A"))
	if got := shake(t, stale, who[1], Raft, Coordinator, "B"); got.client == nil {
		t.Error("the old key is still accepted")
	}
}

func TestFileThatCannotBeReadChangesNothing(t *testing.T) {
	path, key := filepath.Join(t.TempDir(), "token"), NewClusterKey()
	writeFile(t, path, 0o600, key)
	var log strings.Builder
	ring := must[*Keyring](t)(Open(path, slog.New(slog.NewTextHandler(&log, nil))))
	first := ring.currentKeys()
	writeFile(t, path, 0o600, "half a line")
	for range 3 {
		if ring.currentKeys() != first {
			t.Fatal("the keys have changed")
		}
	}
	if n := strings.Count(log.String(), "cannot be used"); n != 1 {
		t.Errorf("the log tells it %d times:\n%s", n, &log)
	}
	if err := os.Remove(path); err != nil {
		t.Fatal(err)
	}
	if ring.currentKeys() != first {
		t.Error("the keys have changed with the file gone")
	}
}

func TestTokens(t *testing.T) {
	ring := New()
	text, token, err := ring.NewToken(Submitter, "ci", "", time.Unix(1000, 0))
	if err != nil {
		t.Fatal(err)
	}
	if token.expired(time.Unix(999, 0)) || !token.expired(time.Unix(1000, 0)) {
		t.Error("it does not expire at its time")
	}
	holder := must[*Keyring](t)(NewKeyring(text))
	if got := holder.Token(); got == nil || got.Serial != token.Serial || got.Name != "ci" {
		t.Errorf("the text says %+v, want %+v", got, token)
	}
	if ring.Token() != nil {
		t.Error("a cluster key is taken for a token")
	}
	for name, f := range map[string]func() error{
		"a token of a token":       func() error { _, _, err := holder.NewToken(Viewer, "x", "", time.Now()); return err },
		"a worker key of a token":  func() error { _, err := holder.NewWorkerKey(); return err },
		"a worker by a token":      func() error { _, err := holder.Worker("w"); return err },
		"a coordinator by a token": func() error { _, err := holder.Coordinator("c"); return err },
		"no name":                  func() error { _, _, err := ring.NewToken(Viewer, "", "", time.Now()); return err },
		"a name with an escape":    func() error { _, _, err := ring.NewToken(Viewer, "a\x1b[2J", "", time.Now()); return err },
		"a process's role":         func() error { _, _, err := ring.NewToken(Worker, "x", "", time.Now()); return err },
	} {
		if f() == nil {
			t.Errorf("%s: it is made", name)
		}
	}
}

// TestChangedClaimsAreRefused changes the role in a token. The HMAC then differs.
func TestChangedClaimsAreRefused(t *testing.T) {
	ring := New()
	text, _, err := ring.NewToken(Viewer, "ci", "", time.Now().Add(time.Hour))
	if err != nil {
		t.Fatal(err)
	}
	data := must[[]byte](t)(decodeSecret(personPrefix, text))
	forged := encodeSecret(personPrefix, []byte(strings.Replace(string(data), `"viewer"`, `"admin"`, 1)))
	liar := must[*Identity](t)(must[*Keyring](t)(NewKeyring(forged)).Person(""))
	a := shake(t, liar, must[*Identity](t)(ring.Coordinator("N")), GRPC, Coordinator, "")
	if a.server == nil || a.client == nil {
		t.Errorf("taken for %s", a.caller)
	}
}

// TestPowerCut cuts the power right after a token file was made.
func TestPowerCut(t *testing.T) {
	disk := powercut.NewDisk(t)
	if err := CreateFile(filepath.Join(disk.Dir, "new", "token")); err != nil {
		t.Fatal(err)
	}
	if _, err := Open(filepath.Join(disk.Cut(t), "new", "token"), nil); err != nil {
		t.Errorf("after the power cut: %v", err)
	}
}
