package s3

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"net/http"
	"os"
	"strings"
	"time"
)

// newTransport returns a transport whose connections fail when no byte moves for the duration
// stall. This bounds every attempt, however large the object is.
func newTransport(stall time.Duration, trust *tls.Config) *http.Transport {
	dialer := net.Dialer{Timeout: min(stall, 10*time.Second)}
	return &http.Transport{
		Proxy: http.ProxyFromEnvironment,
		DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			c, err := dialer.DialContext(ctx, network, address)
			if err != nil {
				return nil, err
			}
			return &stallConn{c, stall}, nil
		},
		TLSClientConfig:     trust,
		TLSHandshakeTimeout: stall,
		MaxIdleConnsPerHost: 16,
		IdleConnTimeout:     stall / 2,
		DisableCompression:  true, // objects arrive as they were stored
	}
}

// readAuthorities returns settings that trust the bundle and the system's authorities, or nil if
// the store needs no bundle.
func (c Config) readAuthorities() (*tls.Config, error) {
	if c.caBundle == "" || strings.HasPrefix(c.Endpoint, "http://") && c.AccessKey != "" {
		return nil, nil
	}
	bundle, err := os.ReadFile(c.caBundle)
	if err != nil {
		return nil, fmt.Errorf("AWS_CA_BUNDLE or ca_bundle: %w", err)
	}
	roots, err := x509.SystemCertPool()
	if err != nil {
		roots = x509.NewCertPool()
	}
	if !roots.AppendCertsFromPEM(bundle) {
		return nil, fmt.Errorf("AWS_CA_BUNDLE or ca_bundle: %s has no certificate; want a PEM file", c.caBundle)
	}
	return &tls.Config{RootCAs: roots}, nil
}

// stallConn sets a new deadline for every read and write.
type stallConn struct {
	net.Conn
	stall time.Duration
}

func (c *stallConn) Read(p []byte) (int, error) {
	if err := c.SetReadDeadline(time.Now().Add(c.stall)); err != nil {
		return 0, err
	}
	return c.Conn.Read(p)
}

// Write also extends the read deadline, because the client may wait for the answer since before it
// sent the request.
func (c *stallConn) Write(p []byte) (int, error) {
	if err := c.SetDeadline(time.Now().Add(c.stall)); err != nil {
		return 0, err
	}
	return c.Conn.Write(p)
}
