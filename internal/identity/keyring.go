package identity

import (
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/ringleader-dev/ringleader/internal/atomicfile"
)

// Keyring holds the secrets of a token file. A file may have several lines: the first line is shown
// to others, all are accepted. So a cluster changes its key while it works: the new key is added
// everywhere, moved to the first line everywhere, and then the old one is removed. The file is read
// again when it has changed.
type Keyring struct {
	path    string // empty: the secrets were given
	log     *slog.Logger
	warning string

	mu   sync.Mutex
	seen os.FileInfo // of the file when it was read last
	keys atomic.Pointer[keys]
}

// keys are the credentials of one reading of the file. They never change.
type keys struct {
	credentials []*credential
	// shown to callers, so that one with several certificates chooses the right one
	authorities *x509.CertPool
	former      []*sealingKey // of earlier readings; see Sealer
}

// New makes a keyring with a new cluster key.
func New() *Keyring {
	k, err := NewKeyring(NewClusterKey())
	if err != nil { // a key that was made here is good
		panic(err)
	}
	return k
}

// NewKeyring makes a keyring of secrets, the first of which is shown to others.
func NewKeyring(secrets ...Secret) (*Keyring, error) {
	parsed, err := parseKeys(secrets)
	if err != nil {
		return nil, err
	}
	k := &Keyring{log: slog.New(slog.DiscardHandler)}
	k.keys.Store(parsed)
	return k, nil
}

// Open reads a token file. If other users can read the file, Warning says so. The log tells when a
// changed file was read, or cannot be; nil: no log.
func Open(path string, log *slog.Logger) (*Keyring, error) {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	parsed, info, err := readFile(path)
	if err != nil {
		return nil, err
	}
	k := &Keyring{path: path, log: log, seen: info, warning: checkMode(path, info)}
	k.keys.Store(parsed)
	return k, nil
}

// Warning describes unsafe permissions of the token file. It is empty if they are safe.
func (k *Keyring) Warning() string { return k.warning }

// Path returns the token file, or "" if the secrets were given.
func (k *Keyring) Path() string { return k.path }

// String says where the secrets are from, and none of them.
func (k *Keyring) String() string { return "keyring " + k.path }

// currentKeys returns the keys of the file. If the file cannot be read, the keys stay the same.
func (k *Keyring) currentKeys() *keys {
	if k.path == "" {
		return k.keys.Load()
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	info, err := os.Stat(k.path)
	if err != nil || !info.Mode().IsRegular() || sameFile(info, k.seen) {
		return k.keys.Load()
	}
	k.seen = info
	parsed, _, err := readFile(k.path)
	if err != nil {
		k.log.Error("the token file has changed and cannot be used; the secrets of before stay", "error", err)
		return k.keys.Load()
	}
	k.log.Info("the token file has changed and was read again", "file", k.path, "lines", len(parsed.credentials))
	before := k.keys.Load()
	parsed.former = append(before.listSealingKeys(), before.former...)
	parsed.former = parsed.former[:min(len(parsed.former), maxFormer)]
	k.keys.Store(parsed)
	return parsed
}

func sameFile(a, b os.FileInfo) bool {
	return os.SameFile(a, b) && a.Size() == b.Size() && a.ModTime().Equal(b.ModTime()) && a.Mode() == b.Mode()
}

const (
	maxFile   = 64 << 10
	maxFormer = 64
)

func readFile(path string) (*keys, os.FileInfo, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, nil, fmt.Errorf("read token file: %w", err)
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, nil, fmt.Errorf("read token file: %w", err)
	}
	text, err := io.ReadAll(io.LimitReader(f, maxFile))
	if err != nil {
		return nil, nil, fmt.Errorf("read token file: %w", err)
	}
	parsed, err := parseKeys(splitLines(string(text)))
	if err != nil {
		return nil, nil, fmt.Errorf("token file %s: %w", path, err)
	}
	return parsed, info, nil
}

// checkMode returns a warning if other users can read the token file. A file of root may be
// readable by the group of the process: Kubernetes and systemd hand secrets over in this way.
func checkMode(path string, info os.FileInfo) (warning string) {
	mode := info.Mode()
	if !mode.IsRegular() || mode.Perm()&0o077 == 0 || ownerOf(info) == 0 && mode.Perm()&0o037 == 0 && os.Geteuid() != 0 {
		return ""
	}
	return fmt.Sprintf("other users can read the token file %s (mode %04o); its owner should run: chmod 600 %s", path, mode.Perm(), path)
}

// MakePrivate takes the permission to read the token file away from other users, if the file
// belongs to the user of this process. Warning then says so. Only a new cluster should do that:
// processes of other users may need the file.
func (k *Keyring) MakePrivate() {
	info, err := os.Stat(k.path)
	if k.warning == "" || err != nil || ownerOf(info) != os.Geteuid() || os.Chmod(k.path, 0o600) != nil {
		return // the warning stays as it is
	}
	k.warning = fmt.Sprintf("other users could read the token file %s (mode %04o); its mode is 0600 now. If you do not trust them, make a new key", k.path, info.Mode().Perm())
}

// splitLines leaves out empty lines and comments, and the mark that some editors write in front of
// UTF-8.
func splitLines(text string) (secrets []Secret) {
	for line := range strings.Lines(strings.TrimPrefix(text, "\ufeff")) {
		if line = strings.TrimSpace(line); line != "" && line[0] != '#' {
			secrets = append(secrets, Secret(line))
		}
	}
	return secrets
}

func parseKeys(secrets []Secret) (*keys, error) {
	if len(secrets) == 0 {
		return nil, errors.New("it is empty; make a key with `ringleader token new`")
	}
	k := &keys{authorities: x509.NewCertPool()}
	for i, s := range secrets {
		c, err := parseCredential(s)
		if err != nil {
			return nil, fmt.Errorf("secret %d: %w", i+1, err)
		}
		k.credentials = append(k.credentials, c)
		for _, a := range c.authorities {
			k.authorities.AddCert(a.cert)
		}
		if first := k.credentials[0].kind; c.kind != first {
			return nil, fmt.Errorf("secret %d is a %s, but the first is a %s; want one kind", i+1, c.kind, first)
		}
	}
	return k, nil
}

// CreateFile makes a token file with a new cluster key. Of several processes that do so at once,
// one succeeds; the others get fs.ErrExist.
func CreateFile(path string) error {
	err := atomicfile.MkdirAll(filepath.Dir(path), 0o700)
	if err == nil {
		err = atomicfile.Write(path, 0o600, true, func(w io.Writer) error {
			_, err := io.WriteString(w, string(NewClusterKey())+"\n")
			return err
		})
	}
	if err != nil {
		return fmt.Errorf("make token file: %w", err)
	}
	return nil
}
