// Package weblisten opens the port of an HTTP server, with TLS or for this machine alone, and reads
// its password.
package weblisten

import (
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"strings"

	"github.com/ringleader-dev/ringleader/internal/exitcode"
)

// TLS names the PEM files of a server's certificate. The server follows later changes of the files.
type TLS struct {
	Cert, Key string
	Log       *slog.Logger // hears of each change
}

// Listen opens an address (HOST:PORT) and returns the URL of the server. If files is nil or names
// no certificate, the server speaks plain HTTP. flag names the address in errors.
func Listen(flag, address string, files *TLS) (_ net.Listener, url string, err error) {
	l, err := net.Listen("tcp", address)
	if err != nil {
		return nil, "", exitcode.With(exitcode.Input, fmt.Errorf("%s: %w", flag, err))
	}
	if files == nil || files.Cert == "" {
		return l, "http://" + l.Addr().String() + "/", nil
	}
	certificate, err := openCertificateFiles(files.Cert, files.Key, files.Log)
	if err != nil {
		return nil, "", errors.Join(exitcode.With(exitcode.Input, fmt.Errorf("--tls-cert, --tls-key: %w", err)), l.Close())
	}
	config := &tls.Config{MinVersion: tls.VersionTLS13, GetCertificate: certificate.getCertificate, NextProtos: []string{"h2", "http/1.1"}}
	return tls.NewListener(l, config), "https://" + l.Addr().String() + "/", nil
}

// minPassword is the least length of a password, in bytes.
const minPassword = 16

// ReadPassword reads the password in a file. An empty file name stands for none. flag names the
// file in errors.
func ReadPassword(flag, file string) (string, error) {
	if file == "" {
		return "", nil
	}
	text, err := os.ReadFile(file)
	if err != nil {
		return "", exitcode.With(exitcode.Input, fmt.Errorf("%s: %w", flag, err))
	}
	password := strings.TrimSpace(string(text))
	if len(password) < minPassword {
		return "", exitcode.With(exitcode.Input, fmt.Errorf("%s %s: the password has %d characters; want at least %d", flag, file, len(password), minPassword))
	}
	return password, nil
}
