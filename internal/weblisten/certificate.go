package weblisten

import (
	"bytes"
	"crypto/tls"
	"encoding/pem"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"sync"

	"github.com/ringleader-dev/ringleader/internal/mountpoint"
)

// certificateFiles serves the certificate in two PEM files, which a tool such as certbot or
// cert-manager may replace at any time. Each handshake reads the files again, which takes far less
// time than the handshake itself. The old certificate stays in use until they hold a complete pair.
type certificateFiles struct {
	certFile, keyFile string
	log               *slog.Logger

	mu      sync.Mutex
	current *tls.Certificate
	loaded  pemPair // the source of current
	warning string  // the last one logged since the files were usable
}

// pemPair is the content of a certificate file and a key file.
type pemPair struct{ cert, key []byte }

func (p pemPair) equal(other pemPair) bool {
	return bytes.Equal(p.cert, other.cert) && bytes.Equal(p.key, other.key)
}

// openCertificateFiles loads the first certificate.
func openCertificateFiles(certFile, keyFile string, log *slog.Logger) (*certificateFiles, error) {
	c := &certificateFiles{certFile: certFile, keyFile: keyFile, log: log}
	pair, err := c.readFiles()
	if err != nil {
		return nil, err
	}
	if err := c.usePair(pair); err != nil {
		return nil, err
	}
	mountpoint.WarnIfMounted(log, certFile)
	mountpoint.WarnIfMounted(log, keyFile)
	return c, nil
}

// getCertificate is tls.Config.GetCertificate.
func (c *certificateFiles) getCertificate(*tls.ClientHelloInfo) (*tls.Certificate, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	err := c.reload()
	if err == nil {
		c.warning = ""
	} else if err.Error() != c.warning {
		c.warning = err.Error()
		c.log.Warn("the TLS files are not usable, so the previous certificate stays in use",
			"cert", c.certFile, "key", c.keyFile, "error", err)
	}
	return c.current, nil
}

// reload replaces the current certificate if the files hold a different, complete one.
func (c *certificateFiles) reload() error {
	if isPipe(c.certFile) || isPipe(c.keyFile) {
		return nil // a second read would find nothing, or wait for ever
	}
	pair, err := c.readFiles()
	if err != nil || pair.equal(c.loaded) {
		return err
	}
	if endsWithinBlock(pair.cert) {
		return errors.New("the chain of certificates is incomplete")
	}
	if err := c.usePair(pair); err != nil {
		return err
	}
	c.log.Info("loaded a new TLS certificate", "cert", c.certFile)
	return nil
}

func (c *certificateFiles) readFiles() (pair pemPair, err error) {
	if pair.cert, err = os.ReadFile(c.certFile); err != nil {
		return pair, fmt.Errorf("read certificate: %w", err)
	}
	if pair.key, err = os.ReadFile(c.keyFile); err != nil {
		return pair, fmt.Errorf("read key: %w", err)
	}
	return pair, nil
}

// usePair makes a pair the current certificate, unless its key does not match.
func (c *certificateFiles) usePair(pair pemPair) error {
	certificate, err := tls.X509KeyPair(pair.cert, pair.key)
	if err != nil {
		return err
	}
	c.current = &certificate
	c.loaded = pair
	return nil
}

func isPipe(file string) bool {
	info, err := os.Stat(file)
	return err == nil && info.Mode()&os.ModeNamedPipe != 0
}

// endsWithinBlock reports whether PEM text ends in the middle of a block. tls.X509KeyPair ignores
// such a block, and clients would then miss an intermediate certificate.
func endsWithinBlock(text []byte) bool {
	for {
		block, rest := pem.Decode(text)
		if block == nil {
			return bytes.Contains(rest, []byte("-----BEGIN"))
		}
		text = rest
	}
}
