package grpclink

import (
	"bytes"
	"errors"
	"os"
	"testing"

	"github.com/ringleader-dev/ringleader/allreduce"
	"github.com/ringleader-dev/ringleader/internal/hostmemory"
)

// sharedEnds returns both ends of a link in shared memory. They have no stream, so none may wait.
func sharedEnds(t *testing.T) (sender, receiver *link) {
	t.Helper()
	mine, file, name, err := newMemory()
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	theirs, err := openMemory(name, readOnly)
	if err != nil {
		t.Fatal(err)
	}
	sender, receiver = newLink(nil, pathUnix), newLink(nil, pathUnix)
	sender.sharedOut, receiver.sharedIn = newFrameQueue(mine), newFrameQueue(theirs)
	return sender, receiver
}

// newRegion returns a region that is filled with a byte, and a function that frees it.
func newRegion(t *testing.T, fill byte) (_ *allreduce.Region, free func()) {
	t.Helper()
	shared, err := hostmemory.NewShared(1 << 16)
	if err != nil {
		t.Fatal(err)
	}
	for i := range shared.Bytes {
		shared.Bytes[i] = fill + byte(i/1000)
	}
	free = func() { _ = shared.Close() } // fails the second time
	t.Cleanup(free)
	return &allreduce.Region{File: shared.File, Bytes: shared.Bytes}, free
}

// passFrame sends a part of a region, and returns the received payload.
func passFrame(t *testing.T, sender, receiver *link, r *allreduce.Region, wantInPlace bool) []byte {
	t.Helper()
	sent := &allreduce.Frame{Payload: allreduce.Payload{r.Bytes[3000:5000]}, Lent: true, Region: r}
	if err := sender.Send(t.Context(), sent); err != nil {
		t.Fatal(err)
	}
	f, err := receiver.Recv(t.Context())
	if err == nil {
		err = f.Check(sent.Tag, 2000)
	}
	if err != nil {
		t.Fatal(err)
	}
	if f.Proved != wantInPlace || !bytes.Equal(f.Payload[0], sent.Payload[0]) {
		t.Fatalf("read in place: %v, want %v, and the payload that was sent", f.Proved, wantInPlace)
	}
	return f.Payload[0]
}

// TestRegionsAreReadInPlace: the first frame of each region has a copy and a CRC, and the next have
// neither. Other frames keep them.
func TestRegionsAreReadInPlace(t *testing.T) {
	sender, receiver := sharedEnds(t)
	a, _ := newRegion(t, 1)
	b, _ := newRegion(t, 100)
	for _, r := range []*allreduce.Region{a, b, a} {
		passFrame(t, sender, receiver, r, false)
		for range 2 * window {
			payload := passFrame(t, sender, receiver, r, true)
			if r.Bytes[3000]++; payload[0] != r.Bytes[3000] {
				t.Fatal("the payload is a copy")
			}
		}
	}
	for _, f := range []*allreduce.Frame{
		{Payload: allreduce.Payload{a.Bytes[:8]}},
		{Payload: allreduce.Payload{b.Bytes[:8]}, Lent: true, Region: a},
	} {
		if err := sender.Send(t.Context(), f); err != nil {
			t.Fatal(err)
		}
		if got, err := receiver.Recv(t.Context()); err != nil || got.Proved || got.Check(f.Tag, 8) != nil {
			t.Errorf("a frame outside of its region: %+v, %v", got, err)
		}
	}
}

// TestRegionsThatCannotBeMapped: payloads stay in the slots.
func TestRegionsThatCannotBeMapped(t *testing.T) {
	unsealed, err := os.Create(t.TempDir() + "/file")
	if err == nil {
		err = unsealed.Truncate(1 << 16)
	}
	if err != nil {
		t.Fatal(err)
	}
	defer unsealed.Close()
	for name, spoil := range map[string]func(sender, receiver *link, r *allreduce.Region){
		"a file that can shrink": func(_, _ *link, r *allreduce.Region) { r.File = unsealed },
		"a process that is gone": func(_, receiver *link, _ *allreduce.Region) { receiver.sharedIn.creator = -1 },
		"another file under the descriptor": func(sender, _ *link, r *allreduce.Region) {
			sender.sharedOut.offer = regionOffer{r, regionName{number: 1, fd: uint64(r.File.Fd())}}
		},
	} {
		t.Run(name, func(t *testing.T) {
			sender, receiver := sharedEnds(t)
			r, _ := newRegion(t, 1)
			spoil(sender, receiver, r)
			for range 2 * window {
				passFrame(t, sender, receiver, r, false)
			}
		})
	}
}

// TestRegionOutlivesItsOwner: a reader does not crash when the peer frees its region or the link
// ends, and the end of the link releases the region.
func TestRegionOutlivesItsOwner(t *testing.T) {
	sender, receiver := sharedEnds(t)
	r, free := newRegion(t, 1)
	passFrame(t, sender, receiver, r, false)
	payload := passFrame(t, sender, receiver, r, true)
	if err := r.File.Truncate(1); err == nil {
		t.Error("a region can shrink under its reader")
	}
	if free(); payload[0] != 4 {
		t.Errorf("the payload begins with %d after its owner has freed it, want 4", payload[0])
	}
	if err := receiver.Close(errors.New("a fault")); err != nil || payload[0] != 0 {
		t.Errorf("closed the link: %v; the payload begins with %d, want the 0 of released memory", err, payload[0])
	}
	if _, err := receiver.Recv(t.Context()); err == nil {
		t.Error("a closed link delivers a frame")
	}
}

func TestWrongPlacesEndTheLink(t *testing.T) {
	for name, spoil := range map[string]func(*place){
		"beyond the end": func(p *place) { p.offset = 1<<16 - 7 },
		"far beyond":     func(p *place) { p.offset |= 1 << 63 },
		"no region":      func(p *place) { p.region = regionName{} },
	} {
		sender, receiver := sharedEnds(t)
		r, _ := newRegion(t, 1)
		passFrame(t, sender, receiver, r, false)
		if err := sender.Send(t.Context(), &allreduce.Frame{Payload: allreduce.Payload{r.Bytes[:8]}, Lent: true, Region: r}); err != nil {
			t.Fatal(err)
		}
		spoil(&sender.sharedOut.places[1])
		if _, err := receiver.Recv(t.Context()); !errors.Is(err, errMessage) {
			t.Errorf("%s: %v, want %v", name, err, errMessage)
		}
	}
}
