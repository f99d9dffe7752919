package recent

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"regexp"
	"time"
)

const tlsTrialLimit = time.Second

// lastingAlert matches the alerts of a server whose TLS settings exclude this client.
var lastingAlert = regexp.MustCompile(`remote error: tls: .*(certificate|handshake failure|protocol version)`)

// findTLSFault returns why the server's TLS can never work with this client, or nil. The library
// reports most such faults as a closed or silent connection, like a server that is down. So this
// tries both transports itself, and sends no password.
func (r *Redis) findTLSFault(ctx context.Context) error {
	config := r.client.Options().TLSConfig
	host, _, _ := net.SplitHostPort(r.Address())
	err := pingServer(ctx, &tls.Dialer{Config: cmp.Or(config, &tls.Config{ServerName: host})}, r.Address())
	isRefused := errors.As(err, new(*tls.CertificateVerificationError)) || err != nil && lastingAlert.MatchString(err.Error())
	switch {
	case config == nil && (err == nil || isRefused):
		return errors.New("the server expects TLS, so its URL must begin with rediss://")
	case config == nil || err == nil:
		return nil
	case isRefused:
		return fmt.Errorf("connect with TLS: %w", err)
	case pingServer(ctx, &net.Dialer{}, r.Address()) == nil:
		return errors.New("the server has no TLS on this port, so its URL must begin with redis://")
	}
	return nil
}

type dialer interface {
	DialContext(ctx context.Context, network, address string) (net.Conn, error)
}

// pingServer returns nil if the server answers in the protocol of Redis, even with an error.
func pingServer(ctx context.Context, d dialer, address string) error {
	deadline := time.Now().Add(tlsTrialLimit)
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	c, err := d.DialContext(ctx, "tcp", address)
	if err != nil {
		return err
	}
	defer c.Close()
	if err := c.SetDeadline(deadline); err != nil {
		return err
	}
	_, _ = c.Write([]byte("PING\r\n")) // if this fails, the read gets the alert that says why
	var kind [1]byte
	if _, err := c.Read(kind[:]); err != nil {
		return err
	}
	if kind[0] != '+' && kind[0] != '-' {
		return errors.New("the answer is not from Redis")
	}
	return nil
}
