package weblisten

import (
	"crypto/ed25519"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"log/slog"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// issuePair returns a self-signed certificate with a serial number, and its new key.
func issuePair(t *testing.T, serial int64) pemPair {
	t.Helper()
	public, private, err := ed25519.GenerateKey(nil)
	noError(t, err)
	template := &x509.Certificate{SerialNumber: big.NewInt(serial)}
	cert, err := x509.CreateCertificate(nil, template, template, public, private)
	noError(t, err)
	key, err := x509.MarshalPKCS8PrivateKey(private)
	noError(t, err)
	return pemPair{
		cert: pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert}),
		key:  pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}),
	}
}

// fetchSerial makes a handshake with a listener, and returns the serial number that it presents.
func fetchSerial(t *testing.T, l net.Listener) int64 {
	t.Helper()
	served := make(chan error, 1)
	go func() {
		c, err := l.Accept()
		if err == nil {
			defer c.Close()
			err = c.(*tls.Conn).Handshake()
		}
		served <- err
	}()
	c, err := tls.Dial("tcp", l.Addr().String(), &tls.Config{InsecureSkipVerify: true})
	noError(t, err)
	defer c.Close()
	noError(t, <-served)
	return c.ConnectionState().PeerCertificates[0].SerialNumber.Int64()
}

func TestRenewedCertificate(t *testing.T) {
	dir := t.TempDir()
	certFile := filepath.Join(dir, "cert.pem")
	keyFile := filepath.Join(dir, "key.pem")
	write := func(file string, content []byte) {
		if content == nil {
			noError(t, os.RemoveAll(file))
		} else {
			noError(t, os.WriteFile(file, content, 0o600))
		}
	}
	first, second, third := issuePair(t, 1), issuePair(t, 2), issuePair(t, 3)
	write(certFile, first.cert)
	write(keyFile, first.key)
	var log strings.Builder
	l, _, err := Listen("--http", "127.0.0.1:0", &TLS{certFile, keyFile, slog.New(slog.NewTextHandler(&log, nil))})
	noError(t, err)
	defer l.Close()

	chain := slices.Concat(third.cert, first.cert)
	for _, step := range []struct {
		name   string
		files  pemPair
		serial int64
		logged string
	}{
		{"the first pair", first, 1, ""},
		{"no files", pemPair{}, 1, "WARN"},
		{"an empty certificate", pemPair{[]byte{}, first.key}, 1, "WARN"},
		{"a new certificate with the old key", pemPair{second.cert, first.key}, 1, "WARN"},
		{"the same again", pemPair{second.cert, first.key}, 1, ""},
		{"half of the new key", pemPair{second.cert, second.key[:60]}, 1, "WARN"},
		{"the second pair", second, 2, "INFO"},
		{"half of an intermediate certificate", pemPair{chain[:len(chain)-60], third.key}, 2, "WARN"},
		{"the whole chain", pemPair{chain, third.key}, 3, "INFO"},
	} {
		write(certFile, step.files.cert)
		write(keyFile, step.files.key)
		log.Reset()
		if got := fetchSerial(t, l); got != step.serial {
			t.Errorf("%s: certificate %d is served, expected %d", step.name, got, step.serial)
		}
		if (log.Len() == 0) != (step.logged == "") || !strings.Contains(log.String(), step.logged) {
			t.Errorf("%s: the log has %q, expected the level %q", step.name, &log, step.logged)
		}
	}
}

// A key from a pipe, as from a secret manager, can be read only once.
func TestKeyFromPipe(t *testing.T) {
	dir := t.TempDir()
	files := &TLS{filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key"), slog.New(slog.DiscardHandler)}
	pair := issuePair(t, 7)
	noError(t, os.WriteFile(files.Cert, pair.cert, 0o600))
	noError(t, syscall.Mkfifo(files.Key, 0o600))
	written := make(chan error, 1)
	go func() { written <- os.WriteFile(files.Key, pair.key, 0o600) }()
	l, _, err := Listen("--http", "127.0.0.1:0", files)
	noError(t, err)
	defer l.Close()
	noError(t, <-written)
	if got := fetchSerial(t, l); got != 7 {
		t.Errorf("certificate %d is served, expected 7", got)
	}
}
