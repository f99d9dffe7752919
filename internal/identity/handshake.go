package identity

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
)

// The protocols that connections carry, as TLS names them (ALPN).
const (
	GRPC = "h2"
	Raft = "ringleader-raft/1"
	Ring = "ringleader-ring/1" // payloads of a ring, beside its gRPC stream
)

// Conn is a connection after a handshake in which both ends proved their roles.
type Conn struct {
	*tls.Conn
	raw    net.Conn
	bulk   *bulkConn // nil: records are sent one by one
	caller Caller
}

// newConn wraps a connection before its handshake. Connections to workers carry gradients.
func newConn(raw net.Conn, servers Role) *Conn {
	c := &Conn{raw: raw}
	if servers == Worker {
		c.bulk = &bulkConn{Conn: raw, socket: raw}
		c.raw = c.bulk
	}
	return c
}

// shakeHands makes the handshake of either side.
func (c *Conn) shakeHands(ctx context.Context) error {
	err := c.HandshakeContext(ctx)
	if err == nil && c.bulk != nil {
		c.bulk.useRawCalls()
	}
	return err
}

// Write implements net.Conn.
func (c *Conn) Write(p []byte) (int, error) {
	if c.bulk == nil {
		return c.Conn.Write(p)
	}
	c.bulk.startCollecting()
	n, err := c.Conn.Write(p)
	if sent := c.bulk.sendCollected(); err == nil {
		err = sent
	}
	return n, err
}

// Peer returns the caller at the other end.
func (c *Conn) Peer() Caller { return c.caller }

// Protocol returns the protocol that both ends agreed on.
func (c *Conn) Protocol() string { return c.ConnectionState().NegotiatedProtocol }

// Close closes the connection without the closing message of TLS, since that message waits for a
// peer that does not read. Raft and gRPC mark the ends of their messages themselves.
func (c *Conn) Close() error { return c.raw.Close() }

// newConfig returns the settings that both sides of a handshake share.
func newConfig(protocols ...string) *tls.Config {
	return &tls.Config{MinVersion: tls.VersionTLS13, NextProtos: protocols, SessionTicketsDisabled: true, DynamicRecordSizingDisabled: true}
}

// errRefused is wrapped by Accept if the caller has proved nothing, or has the wrong role.
var errRefused = errors.New("caller refused")

// Accept makes the server's side of a handshake. admits decides by protocol and role.
func (i *Identity) Accept(ctx context.Context, raw net.Conn, admits map[string][]Role) (*Conn, error) {
	certs, keys, err := i.currentCertificates()
	if err != nil {
		return nil, err
	}
	c := newConn(raw, i.role)
	cfg := newConfig()
	for protocol := range admits {
		cfg.NextProtos = append(cfg.NextProtos, protocol)
	}
	cfg.Certificates, cfg.ClientAuth, cfg.ClientCAs = certs, tls.RequireAnyClientCert, keys.authorities
	cfg.VerifyConnection = func(s tls.ConnectionState) (err error) {
		if c.caller, err = keys.identifyCaller(s.PeerCertificates[0]); err != nil {
			return fmt.Errorf("%w: %w", errRefused, err)
		}
		if !slices.Contains(admits[s.NegotiatedProtocol], c.caller.Role) {
			return fmt.Errorf("%w: %s may not speak %q here", errRefused, c.caller, s.NegotiatedProtocol)
		}
		return nil
	}
	c.Conn = tls.Server(c.raw, cfg)
	return c, c.shakeHands(ctx)
}

func (k *keys) identifyCaller(leaf *x509.Certificate) (Caller, error) {
	err := errUnknownKey
	for _, c := range k.credentials {
		caller, refused := c.identifyCaller(leaf)
		if refused == nil {
			return caller, nil
		}
		if !errors.Is(refused, errUnknownKey) {
			err = refused
		}
	}
	return Caller{}, err
}

// errStranger is wrapped by Connect if the server does not belong to the cluster, or is another
// server than the one that was asked for.
var errStranger = errors.New("the server there does not know this cluster's key")

// IsRefusal tells whether an error text says that one side of a handshake refused the other. gRPC
// hands on nothing but the text.
func IsRefusal(text string) bool {
	return strings.Contains(text, errStranger.Error()) || strings.Contains(text, "remote error: tls: ")
}

// Connect makes the caller's side of a handshake with a server of a role. A name is the Raft id
// that the server must have; without a name, any server of the role will do.
func (i *Identity) Connect(ctx context.Context, raw net.Conn, protocol string, servers Role, name string) (*Conn, error) {
	certs, keys, err := i.currentCertificates()
	if err != nil {
		return nil, err
	}
	pins := keys.serverPins(servers)
	if len(pins) == 0 {
		return nil, fmt.Errorf("%s cannot recognize a %s", i, servers)
	}
	cfg := newConfig(protocol)
	cfg.ServerName = name
	if name == "" {
		cfg.ServerName = pins[0].serverName()
	}
	cfg.GetClientCertificate = func(r *tls.CertificateRequestInfo) (*tls.Certificate, error) {
		for n := range certs {
			if r.SupportsCertificate(&certs[n]) == nil {
				return &certs[n], nil
			}
		}
		return &certs[0], nil // a person's, which no authority has signed
	}
	// The authority is known by its key alone, which the standard check cannot be told.
	cfg.InsecureSkipVerify = true
	cfg.VerifyConnection = func(s tls.ConnectionState) error { return verifyServer(s.PeerCertificates, pins, name) }
	c := newConn(raw, servers)
	c.Conn, c.caller = tls.Client(c.raw, cfg), Caller{Role: servers, Name: name}
	return c, c.shakeHands(ctx)
}

func (k *keys) serverPins(servers Role) (pins []pin) {
	for _, c := range k.credentials {
		if p, ok := c.pinOf(servers); ok {
			pins = append(pins, p)
		}
	}
	return pins
}

// verifyServer accepts a chain of two certificates: the server's, and that of an authority whose
// key is known.
func verifyServer(chain []*x509.Certificate, pins []pin, name string) error {
	if len(chain) != 2 || !slices.Contains(pins, pinOf(chain[1])) {
		return errStranger
	}
	if err := verifySigned(chain[0], chain[1], name); err != nil {
		return fmt.Errorf("%w: %w", errStranger, err)
	}
	return nil
}
