package grpclink

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"slices"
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
	// in a response: the names of the further flows, in order
	keyFlows = "ringleader-flows"
	// Version 0.14 takes a peer that omits these two, or keyFlows in a request, for an older one.
	keyCipher = "ringleader-cipher"
	keyShares = "ringleader-shares"

	bulkNameBytes = 16
	// pairingLimit bounds the time from a handshake to the confirmation.
	pairingLimit = 5 * time.Second
)

// DialBulk opens a bulk connection to the acceptor of a link, after a handshake in which both ends
// proved that they belong to the cluster. A link may call it again while it lives, for further
// flows, but not concurrently.
type DialBulk func(ctx context.Context) (net.Conn, error)

// invitations are the bulk connections that have not arrived yet, by name.
type invitations struct {
	mu    sync.Mutex
	flows map[string]invitation
}

type invitation struct {
	link *link
	flow int
}

// invite returns a name for a flow of the link.
func (i *invitations) invite(l *link, flow int) string {
	name := make([]byte, bulkNameBytes)
	_, _ = rand.Read(name) // never returns an error
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.flows == nil {
		i.flows = map[string]invitation{}
	}
	i.flows[string(name)] = invitation{l, flow}
	return hex.EncodeToString(name)
}

// take returns what was invited with a name. A name is good for one connection.
func (i *invitations) take(name string) (invited invitation, found bool) {
	i.mu.Lock()
	defer i.mu.Unlock()
	invited, found = i.flows[name]
	delete(i.flows, name)
	return invited, found
}

// withdraw forgets a link.
func (i *invitations) withdraw(l *link) {
	i.mu.Lock()
	defer i.mu.Unlock()
	maps.DeleteFunc(i.flows, func(_ string, invited invitation) bool { return invited.link == l })
}

// inviteBulk adds the names of a link's bulk connections to the response header.
func (s *Server) inviteBulk(l *link, header metadata.MD) {
	header.Set(keyCipher, nameCipher(l.clear))
	header.Set(keyShares, "yes")
	header.Set(keyBulk, s.invited.invite(l, 0))
	for flow := 1; flow < maxFlows; flow++ {
		header.Append(keyFlows, s.invited.invite(l, flow))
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
	invited, found := s.invited.take(string(name[:]))
	if !found {
		return errors.New("no link waits for this connection")
	}
	l := invited.link
	b, err := newBulkConn(c, l.clear)
	if err != nil {
		return err
	}
	if err := c.SetDeadline(time.Time{}); err != nil {
		return err
	}
	// The link has the connection before the dialling end sends a frame.
	if !l.receiveThroughBulk(invited.flow, newBulkReceiver(b)) {
		return errors.New("the link has ended")
	}
	_, err = c.Write([]byte{1})
	return err
}

// openBulk opens the bulk connection that the acceptor has invited, or returns nil: frames then
// travel through the stream.
func openBulk(ctx context.Context, header metadata.MD, dial DialBulk, clear bool) *flowSender {
	if dial == nil || len(header.Get(keyBulk)) != 1 {
		return nil
	}
	names := slices.Concat(header.Get(keyBulk), header.Get(keyFlows))
	openFlow := func(ctx context.Context, flow int) (*bulkSender, error) {
		if flow >= len(names) {
			return nil, errors.New("the acceptor has invited no further flow")
		}
		b, err := dialInvited(ctx, dial, names[flow], clear)
		if err != nil {
			return nil, err
		}
		return &bulkSender{bulkConn: b}, nil
	}
	first, err := openFlow(ctx, 0)
	if err != nil {
		return nil
	}
	if clear { // only for whole frames: a pipe for each flow would use up the user's limit
		first.splicer = newSplicer(first.raw)
	}
	sender := newFlowSender(first)
	sender.openFlow = openFlow
	return sender
}

// dialInvited opens the bulk connection that the acceptor has given a name.
func dialInvited(ctx context.Context, dial DialBulk, hexName string, clear bool) (*bulkConn, error) {
	name, err := hex.DecodeString(hexName)
	if err != nil || len(name) != bulkNameBytes {
		return nil, fmt.Errorf("%w: name of a bulk connection", errMessage)
	}
	ctx, cancel := context.WithTimeout(ctx, pairingLimit)
	defer cancel()
	c, err := dial(ctx)
	if err != nil {
		return nil, err
	}
	b, err := confirmBulk(ctx, c, name, clear)
	if err != nil {
		_ = c.Close() // no frame was sent
	}
	return b, err
}

func confirmBulk(ctx context.Context, c net.Conn, name []byte, clear bool) (*bulkConn, error) {
	defer interruptAfter(ctx, c.SetDeadline)()
	if _, err := c.Write(name); err != nil {
		return nil, err
	}
	if _, err := io.ReadFull(c, make([]byte, 1)); err != nil {
		return nil, err
	}
	return newBulkConn(c, clear)
}

// newBulkConn finds the socket below TLS, and derives the keys of the frames.
func newBulkConn(c net.Conn, clear bool) (*bulkConn, error) {
	b := &bulkConn{Conn: c, raw: c}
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
