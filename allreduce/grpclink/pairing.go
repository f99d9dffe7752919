package grpclink

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"encoding/hex"
	"errors"
	"io"
	"net"
	"sync"
	"time"

	"google.golang.org/grpc/metadata"
)

// The acceptor of a link invites the dialling end to open a bulk connection, and names it with a
// random number: in the response header of the stream. The dialling end sends the number as the
// first bytes of the bulk connection. Both ends talk through TLS until the acceptor has confirmed
// the number with one byte. Then they use the socket below TLS.

const (
	// in a request: the dialling end can open a bulk connection; in a response: its name
	keyBulk = "ringleader-bulk"
	// in a request: the cipher that the dialling end prefers; in a response: the cipher of the
	// link. An acceptor that names one needs no checksums of sealed frames.
	keyCipher = "ringleader-cipher"

	bulkNameBytes = 16
	// pairingLimit bounds the time from a handshake to the confirmation.
	pairingLimit = 5 * time.Second
)

// DialBulk opens a bulk connection to the acceptor of a link, after a handshake in which both ends
// proved that they belong to the cluster.
type DialBulk func(ctx context.Context) (net.Conn, error)

// invitations are the links whose bulk connection has not arrived yet, by name.
type invitations struct {
	mu    sync.Mutex
	links map[string]*link
}

// invite returns a name for the link's bulk connection.
func (i *invitations) invite(l *link) string {
	name := make([]byte, bulkNameBytes)
	_, _ = rand.Read(name) // never returns an error
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.links == nil {
		i.links = map[string]*link{}
	}
	i.links[string(name)] = l
	return hex.EncodeToString(name)
}

// take returns the link that was invited with a name, or nil. A name is good for one connection.
func (i *invitations) take(name string) *link {
	i.mu.Lock()
	defer i.mu.Unlock()
	l := i.links[name]
	delete(i.links, name)
	return l
}

// withdraw forgets a link.
func (i *invitations) withdraw(l *link) {
	i.mu.Lock()
	defer i.mu.Unlock()
	for name, other := range i.links {
		if other == l {
			delete(i.links, name)
		}
	}
}

// invitesBulk reports whether a link over the connection of ctx should have a bulk connection.
func (s *Server) invitesBulk(ctx context.Context) bool {
	md, _ := metadata.FromIncomingContext(ctx)
	return s.servesBulk.Load() && networkOf(ctx) == pathTCP && len(md.Get(keyBulk)) == 1
}

// ServeBulk accepts bulk connections from l, all of which have made their handshake, until l is
// closed. AwaitBulk waits for that. Links of a Server without ServeBulk send their frames through
// streams.
func (s *Server) ServeBulk(l net.Listener) {
	s.servesBulk.Store(true)
	s.pairing.Go(func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			s.pairing.Go(func() {
				if err := s.pairBulk(c); err != nil {
					_ = c.Close() // the dialling end sends its frames through the stream
				}
			})
		}
	})
}

// AwaitBulk returns when no bulk connection is accepted any more.
func (s *Server) AwaitBulk() { s.pairing.Wait() }

// pairBulk reads the name of a bulk connection, and hands the connection to its link.
func (s *Server) pairBulk(c net.Conn) error {
	if err := c.SetDeadline(time.Now().Add(pairingLimit)); err != nil {
		return err
	}
	var name [bulkNameBytes]byte
	if _, err := io.ReadFull(c, name[:]); err != nil {
		return err
	}
	l := s.invited.take(string(name[:]))
	if l == nil {
		return errors.New("no link waits for this connection")
	}
	b, err := newBulkConn(c, l.clear, l.cipher)
	if err != nil {
		return err
	}
	if err := c.SetDeadline(time.Time{}); err != nil {
		return err
	}
	// The link has the connection before the dialling end sends a frame.
	if !l.receiveThroughBulk(newBulkReceiver(b)) {
		return errors.New("the link has ended")
	}
	_, err = c.Write([]byte{1})
	return err
}

// openBulk opens the bulk connection that the acceptor has invited, or returns nil: frames then
// travel through the stream.
func openBulk(ctx context.Context, header metadata.MD, dial DialBulk, clear bool) *bulkSender {
	names := header.Get(keyBulk)
	if dial == nil || len(names) != 1 {
		return nil
	}
	name, err := hex.DecodeString(names[0])
	if err != nil || len(name) != bulkNameBytes {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, pairingLimit)
	defer cancel()
	c, err := dial(ctx)
	if err != nil {
		return nil
	}
	cipher := cipherGCM
	chosen := header.Get(keyCipher)
	if len(chosen) == 1 {
		cipher = chosen[0]
	}
	b, err := confirmBulk(ctx, c, name, clear, cipher)
	if err != nil {
		_ = c.Close() // no frame was sent
		return nil
	}
	b.proves = b.hashed || !clear && len(chosen) == 1
	sender := &bulkSender{bulkConn: b}
	if clear {
		sender.splicer = newSplicer(b.raw)
	}
	return sender
}

func confirmBulk(ctx context.Context, c net.Conn, name []byte, clear bool, cipher string) (*bulkConn, error) {
	defer interruptAfter(ctx, c.SetDeadline)()
	if _, err := c.Write(name); err != nil {
		return nil, err
	}
	if _, err := io.ReadFull(c, make([]byte, 1)); err != nil {
		return nil, err
	}
	return newBulkConn(c, clear, cipher)
}

// newBulkConn finds the socket below TLS, and derives the keys of the frames.
func newBulkConn(c net.Conn, clear bool, cipher string) (*bulkConn, error) {
	b := &bulkConn{Conn: c, raw: c, hashed: clear && cipher == hashXXH3}
	if !clear {
		proved, ok := c.(interface{ ConnectionState() tls.ConnectionState })
		if !ok {
			return nil, errors.New("ring connection without a handshake")
		}
		state := proved.ConnectionState()
		b.seal = &sealer{export: state.ExportKeyingMaterial}
	}
	for {
		inner, ok := b.raw.(interface{ NetConn() net.Conn })
		if !ok {
			return b, nil
		}
		b.raw = inner.NetConn()
	}
}
