package rawcall

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"testing"
	"time"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func connect(t *testing.T) (a, b net.Conn) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if a, err = net.Dial("tcp", l.Addr().String()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { a.Close() })
	if b, err = l.Accept(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { b.Close() })
	return a, b
}

// The write is larger than the socket's buffers, so the kernel takes it in parts.
func TestLongWriteArrivesWhole(t *testing.T) {
	a, b := connect(t)
	sent := make([]byte, 16<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(sent) // never fails
	written := make(chan error, 1)
	go func() {
		_, err := Wrap(a).Write(sent)
		written <- errors.Join(err, a.Close())
	}()
	got, err := io.ReadAll(Wrap(b))
	if err = errors.Join(err, <-written); err != nil || !bytes.Equal(got, sent) {
		t.Errorf("%d of %d bytes have arrived, or other ones: %v", len(got), len(sent), err)
	}
}

func TestDeadlinesAndCloseApply(t *testing.T) {
	a, _ := connect(t)
	raw := Wrap(a)
	expectError := func(want error) {
		t.Helper()
		_, readErr := raw.Read(make([]byte, 1))
		_, writeErr := raw.Write(make([]byte, 1))
		if !errors.Is(readErr, want) || !errors.Is(writeErr, want) {
			t.Errorf("read: %v; write: %v; expected %v", readErr, writeErr, want)
		}
	}
	if err := a.SetDeadline(time.Unix(1, 0)); err != nil {
		t.Fatal(err)
	}
	expectError(os.ErrDeadlineExceeded)
	a.Close()
	expectError(net.ErrClosed)
}
