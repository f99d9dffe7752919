package gate

import (
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"github.com/ringleader-dev/ringleader/internal/identity"
	"github.com/ringleader-dev/ringleader/internal/identity/identitytest"
	"github.com/ringleader-dev/ringleader/internal/testkit/faketime"
	"github.com/ringleader-dev/ringleader/internal/testkit/memnet"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// echo is a service that sends back what it reads.
func echo(l net.Listener, prefix string) {
	for {
		c, err := l.Accept()
		if err != nil {
			return
		}
		go func() {
			_, _ = io.WriteString(c, prefix)
			_, _ = io.Copy(c, c)
			c.Close()
		}()
	}
}

// openGate serves two protocols on loopback.
func openGate(t *testing.T, keys *identity.Keyring) (address string) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	g := New(l, l.Addr(), identitytest.Coordinator(t, keys), map[string][]identity.Role{
		identity.Raft: {identity.Coordinator},
		identity.GRPC: {identity.Admin},
	}, identity.NewGuard(nil, nil))
	go echo(g.Listener(identity.Raft), "raft")
	go echo(g.Listener(identity.GRPC), "grpc")
	t.Cleanup(func() {
		if err := g.Close(); err != nil {
			t.Error(err)
		}
	})
	return l.Addr().String()
}

func dial(t *testing.T, address string) net.Conn {
	t.Helper()
	c, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	if err := c.SetDeadline(time.Now().Add(10 * time.Second)); err != nil {
		t.Fatal(err)
	}
	return c
}

// greeting connects with an identity and returns the name of the service that answered.
func greeting(t *testing.T, address, protocol string, who *identity.Identity) (string, error) {
	t.Helper()
	c, err := who.Connect(t.Context(), dial(t, address), protocol, identity.Coordinator, "")
	if err != nil {
		return "", err
	}
	defer c.Close()
	b := make([]byte, 4)
	_, err = io.ReadFull(c, b)
	return string(b), err
}

func TestConnectionsGoToTheirService(t *testing.T) {
	keys := identity.New()
	address := openGate(t, keys)
	if got, err := greeting(t, address, identity.Raft, identitytest.Coordinator(t, keys)); got != "raft" {
		t.Errorf("%q, %v", got, err)
	}
	if got, err := greeting(t, address, identity.GRPC, identitytest.Admin(t, keys)); got != "grpc" {
		t.Errorf("%q, %v", got, err)
	}
	if got, err := greeting(t, address, identity.Raft, identitytest.Admin(t, keys)); err == nil {
		t.Errorf("an administrator speaks Raft and hears %q", got)
	}
}

// Connections that say nothing, and some that say half of a greeting, take no place from callers.
func TestSilentConnectionsMakeRoom(t *testing.T) {
	keys := identity.New()
	address := openGate(t, keys)
	who := identitytest.Admin(t, keys)
	const flood = 2 * maxWaiting
	var silent []net.Conn
	for i := range flood {
		c := dial(t, address)
		if i%4 == 0 {
			if _, err := c.Write([]byte("\x16\x03\x01\x02\x00\x01")); err != nil {
				t.Fatal(err)
			}
		}
		silent = append(silent, c)
		if i%(flood/8) == 0 {
			if got, err := greeting(t, address, identity.GRPC, who); got != "grpc" {
				t.Fatalf("beside %d silent connections: %q, %v", i, got, err)
			}
		}
	}
	// The oldest were given up for the newest.
	if _, err := silent[1].Read(make([]byte, 1)); err == nil {
		t.Error("the first silent connection was answered")
	}
	if err := silent[flood-1].SetReadDeadline(time.Now().Add(10 * time.Millisecond)); err != nil {
		t.Fatal(err)
	}
	if _, err := silent[flood-1].Read(make([]byte, 1)); err == nil || !err.(net.Error).Timeout() {
		t.Errorf("the newest silent connection: %v, want that it waits", err)
	}
}

func TestCloseEndsSilentConnections(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	keys := identity.New()
	g := New(l, l.Addr(), identitytest.Coordinator(t, keys), map[string][]identity.Role{identity.GRPC: {identity.Admin}}, identity.NewGuard(nil, nil))
	c := dial(t, l.Addr().String())
	if err := g.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Read(make([]byte, 1)); err == nil {
		t.Error("a silent connection outlives the gate")
	}
	if _, err := g.Listener(identity.GRPC).Accept(); err == nil {
		t.Error("a closed gate has accepted a connection")
	}
}

// TestRemovedKeysLoseTheirConnections: a connection outlives no more than a few seconds the key
// with which it was made.
func TestRemovedKeysLoseTheirConnections(t *testing.T) {
	path := filepath.Join(t.TempDir(), "token")
	before, after := identity.NewClusterKey(), identity.NewClusterKey()
	write := func(lines string) {
		if err := errors.Join(os.WriteFile(path+".new", []byte(lines), 0o600), os.Rename(path+".new", path)); err != nil {
			t.Fatal(err)
		}
	}
	write(string(before))
	faketime.Test(t, func(t *testing.T) {
		keys, err := identity.Open(path, nil)
		if err != nil {
			t.Fatal(err)
		}
		network := memnet.New()
		l, err := network.Listen("a:1")
		if err != nil {
			t.Fatal(err)
		}
		g := New(l, l.Addr(), identitytest.Coordinator(t, keys), map[string][]identity.Role{identity.GRPC: {identity.Admin}}, identity.NewGuard(nil, nil))
		defer g.Close()
		go echo(g.Listener(identity.GRPC), "grpc")
		raw, err := network.Dialer("b:1")(t.Context(), "a:1")
		if err != nil {
			t.Fatal(err)
		}
		c, err := identitytest.Admin(t, keys).Connect(t.Context(), raw, identity.GRPC, identity.Coordinator, "")
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		answers := func() bool {
			_, err := c.Write([]byte("1234"))
			if err == nil {
				_, err = io.ReadFull(c, make([]byte, 4))
			}
			return err == nil
		}
		for _, step := range []struct {
			lines string
			open  bool
		}{{string(before), true}, {string(after) + "\n" + string(before), true}, {string(after), false}} {
			write(step.lines)
			<-time.After(2 * checkEvery)
			synctest.Wait()
			if answers() != step.open {
				t.Errorf("after another change of the file the connection is open: %v, want %v", !step.open, step.open)
			}
		}
	})
}
