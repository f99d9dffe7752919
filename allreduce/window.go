package allreduce

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/ringleader-dev/ringleader/internal/hostmemory"
)

// Window is the memory in which the members of a machine find the sums of SumThrough, one after the
// other. Each group gets new memory, which no former member can write. The caller owns the window,
// because its device may still be reading when the group ends.
type Window struct {
	// Largest is the size in bytes up to which sums use the window, the same for all members.
	Largest int
	// Narrow sets Frame.Narrow in all sums that are given this window, even if they take the ring.
	Narrow bool
	// Whole is 0, or the size of the caller's region. Then each sum has the same offset in the
	// window as its data has in the region, and stays valid until the caller sums that data again.
	// If the members of a machine differ in Whole, their sums take the ring.
	Whole int
	// Release returns when the caller no longer reads any sum in the window. It may be nil.
	Release func() error
	// Pin prepares new memory for a device. It may be nil. After an error, sums take the ring.
	Pin func(memory []byte) (unpin func(), err error)

	pass    *onePass // for which the memory is
	mapping hostmemory.Mapping
	unpin   func()
	file    *os.File
}

// windowSums is the size of a window in its largest sums. From 3 on, no sum overlaps the one before
// it, which may still be lent to a link between machines.
const windowSums = 4

// cacheLine is the alignment of sums in a window.
const cacheLine = 64

func roundToLines(bytes int) int { return (bytes + cacheLine - 1) &^ (cacheLine - 1) }

// size is an odd number of cache lines with Whole, and an even one without. Members of all versions
// refuse a window of another size than their own, so they never disagree about where a sum is.
func (w *Window) size() int {
	if w.Whole > 0 {
		return roundToLines(w.Whole) | cacheLine
	}
	return windowSums * roundToLines(w.Largest)
}

// File returns the memory of a window with Whole, open only for reading. The window closes it.
func (w *Window) File() *os.File { return w.file }

// Close frees the memory, which is lent like the data of SumLent. The window can be used again.
func (w *Window) Close() {
	if w.unpin != nil {
		w.unpin()
	}
	if w.mapping.Bytes != nil {
		_ = w.mapping.Unmap() // fails only for memory that is not mapped
	}
	if w.file != nil {
		w.file.Close()
	}
	w.pass, w.mapping, w.unpin, w.file = nil, hostmemory.Mapping{}, nil, nil
}

// readiness is what a member says when its data is complete, and the window has room.
type readiness struct {
	offset, bytes uint64 // of the data in the member's region
	needs         uint64
}

// What a member needs before a sum. The highest need of any member decides.
const (
	needsNothing = iota
	needsMapping
	needsRing
)

var errPeerRefused = errors.New("another member of the machine keeps the ring")

// begin waits until all members of the machine are ready. It returns the data of each, and the
// memory for their sum. Without those, the sum takes the ring, or ok is false: the group has ended.
func (p *onePass) begin(ctx context.Context, tag Tag, data []byte, region *Region, w *Window) (sources [][]byte, sum []byte, ok bool) {
	own := p.describeData(data, region, w)
	release := func() bool {
		if p.used = 0; w.Release == nil {
			return true
		}
		err := w.Release()
		if err != nil {
			p.ring.g.endGroup(asFault(err))
		}
		return err == nil
	}
	if p.used+len(data) > w.size() && !release() {
		return nil, nil, false
	}
	all, ok := tellAll(ctx, p.ring, tag, signalReady, own)
	if !ok {
		return nil, nil, false
	}
	var needs uint64
	for _, member := range all {
		if needs = max(needs, member.needs); member.bytes != own.bytes {
			needs = needsRing // which reports it
		}
	}
	if needs >= needsRing {
		p.keepRing()
	} else if needs == needsMapping {
		ok = release() && p.mapMemory(ctx, tag, region, w)
	}
	if !ok || p.ended {
		return nil, nil, ok
	}
	sources, err := p.peers.findData(all)
	if err != nil {
		p.ring.g.endGroup(asFault(err))
		return nil, nil, false
	}
	if w.Whole > 0 {
		return sources, w.mapping.Bytes[own.offset:][:len(data)], true
	}
	sum = w.mapping.Bytes[p.used:][:len(data)]
	p.used += roundToLines(len(data))
	return sources, sum, true
}

func (p *onePass) describeData(data []byte, region *Region, w *Window) readiness {
	offset, inside := 0, false
	if region != nil {
		offset, inside = region.Offset(data)
	}
	own := readiness{offset: uint64(offset), bytes: uint64(len(data))}
	switch {
	case p.refusal != nil:
		own.needs = needsRing
	case !inside:
		own.needs, p.refusal = needsRing, errors.New("the gradient is not in shared memory")
	case region != p.region || w.pass != p || len(w.mapping.Bytes) != w.size():
		own.needs = needsMapping
	}
	return own
}

func (p *onePass) keepRing() {
	if p.ended = true; p.refusal == nil {
		p.refusal = errPeerRefused
	}
	p.peers.close()
}

// memoryNames is what a member offers. Only the first member of a machine has a window to offer.
// That begins with the random proof, so a member that finds it shares the machine, and its names.
type memoryNames struct {
	region, window hostmemory.Name
	proof          [16]byte
}

// mapMemory makes all members map all regions and a new window, or keep the ring. It returns false
// if the group has ended.
func (p *onePass) mapMemory(ctx context.Context, tag Tag, region *Region, w *Window) bool {
	w.Close()
	var own memoryNames
	own.region, p.refusal = hostmemory.NameOf(region.File)
	if p.ring.place == 0 && p.refusal == nil {
		var created hostmemory.Shared
		if created, p.refusal = newWindowMemory(w.size()); p.refusal == nil {
			defer created.Close()          // all have mapped it by then
			_, _ = rand.Read(own.proof[:]) // never fails
			copy(created.Bytes, own.proof[:])
			own.window, p.refusal = hostmemory.NameOf(created.File)
		}
	}
	names, ok := tellAll(ctx, p.ring, tag, signalNames, own)
	if !ok {
		return false
	}
	if p.refusal == nil {
		p.refusal = errors.Join(w.mapOffer(names[0]), p.peers.mapAll(names))
	}
	refused, ok := tellAll(ctx, p.ring, tag, signalMapped, p.refusal != nil)
	if p.region, w.pass = region, p; slices.Contains(refused, true) {
		p.keepRing()
		w.Close()
	}
	return ok
}

func newWindowMemory(bytes int) (hostmemory.Shared, error) {
	if free, known := hostmemory.Available(); known && bytes > free/4 {
		return hostmemory.Shared{}, fmt.Errorf("a window of %d bytes is more than a fourth of the free memory", bytes)
	}
	return hostmemory.NewShared(bytes)
}

func (w *Window) mapOffer(first memoryNames) (err error) {
	if w.mapping, err = first.window.Map(unix.PROT_READ | unix.PROT_WRITE); err != nil {
		return err
	}
	if memory := w.mapping.Bytes; len(memory) != w.size() || [16]byte(memory) != first.proof {
		return errors.New("the mapped window is not the one that the first member has offered")
	}
	if w.Whole > 0 {
		w.file, _, err = first.window.Open(os.O_RDONLY)
	}
	if w.Pin != nil && err == nil {
		w.unpin, err = w.Pin(w.mapping.Bytes)
	}
	return err
}

// peerRegions has the regions of a machine's members by place, mapped for reading.
type peerRegions struct {
	mu       sync.Mutex
	mappings []hostmemory.Mapping
	closed   bool
}

var errRegionsClosed = errors.New("the members' regions are no longer mapped")

func (r *peerRegions) mapAll(names []memoryNames) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.detachLocked(); r.closed {
		return errRegionsClosed
	}
	for _, member := range names {
		mapping, err := member.region.Map(unix.PROT_READ)
		if err != nil {
			return err
		}
		r.mappings = append(r.mappings, mapping)
	}
	return nil
}

func (r *peerRegions) findData(all []readiness) (data [][]byte, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed {
		return nil, errRegionsClosed
	}
	for i, at := range all {
		memory := r.mappings[i].Bytes
		if size := uint64(len(memory)); at.bytes > size || at.offset > size-at.bytes {
			return nil, fmt.Errorf("%d bytes at offset %d of a region of %d", at.bytes, at.offset, size)
		}
		data = append(data, memory[at.offset:][:at.bytes])
	}
	return data, nil
}

func (r *peerRegions) close() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.closed = true
	r.detachLocked()
}

func (r *peerRegions) detachLocked() {
	for _, mapping := range r.mappings {
		hostmemory.Retire(mapping, r)
	}
	r.mappings = nil
}
