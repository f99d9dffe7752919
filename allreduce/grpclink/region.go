package grpclink

import (
	"fmt"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/ringleader-dev/ringleader/allreduce"
	"github.com/ringleader-dev/ringleader/internal/hostmemory"
)

// A payload that lies in an allreduce.Region need not be copied to a slot. The sender names the
// region beside the header of each such frame. The receiver maps a region when it sees it first,
// and confirms that in the control block. From then on, the sender leaves the slots empty. A
// receiver that cannot map the region never confirms.

// place is where the payload of a frame lies. It is zero for a payload outside of a region.
type place struct {
	region  regionName
	inPlace uint64 // 1: the slot is empty, and the payload begins at offset
	offset  uint64
}

// regionName identifies a region to the other end of a link.
type regionName struct {
	number    uint64 // counts the changes of regions on this link, from 1
	fd, inode uint64 // of the file in the sender's process
}

// regionOffer is the region that the sending end has named last.
type regionOffer struct {
	region *allreduce.Region
	name   regionName
}

// placePayload returns the place of a frame's payload. mapped is the number of the region that the
// receiver has confirmed.
func (o *regionOffer) placePayload(f *allreduce.Frame, mapped uint64) place {
	if f.Region == nil || !f.Lent || len(f.Payload) != 1 {
		return place{}
	}
	offset, inside := f.Region.Offset(f.Payload[0])
	if !inside {
		return place{}
	}
	if o.region != f.Region {
		fd, stat := f.Region.File.Fd(), unix.Stat_t{}
		if unix.Fstat(int(fd), &stat) != nil {
			return place{}
		}
		*o = regionOffer{f.Region, regionName{o.name.number + 1, uint64(fd), stat.Ino}}
	}
	if mapped != o.name.number {
		return place{region: o.name}
	}
	return place{o.name, 1, uint64(offset)}
}

// peerRegion is the receiving end's mapping of the region that the peer has named last.
type peerRegion struct {
	mu      sync.Mutex
	number  uint64
	mapping *hostmemory.Mapping // nil if the region could not be mapped
	closed  bool
}

// mapIfNew maps a region of the process pid in the place of the last one, and returns true if that
// has succeeded. Each region is tried once.
func (r *peerRegion) mapIfNew(pid int, name regionName) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if name.number == 0 || name.number == r.number || r.closed {
		return false
	}
	r.detachLocked()
	r.number = name.number
	mapping, err := hostmemory.Name{Process: uint64(pid), Descriptor: name.fd, Inode: name.inode}.Map(readOnly)
	if err != nil {
		return false // the payloads stay in the slots
	}
	r.mapping = &mapping
	return true
}

// findPayload returns the n bytes at a place.
func (r *peerRegion) findPayload(at place, n int) ([]byte, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.mapping == nil || at.region.number != r.number {
		return nil, fmt.Errorf("%w: payload in region %d, which is not mapped", errMessage, at.region.number)
	}
	memory := r.mapping.Bytes
	if n > len(memory) || at.offset > uint64(len(memory)-n) {
		return nil, fmt.Errorf("%w: %d bytes at offset %d of a region of %d", errMessage, n, at.offset, len(memory))
	}
	return memory[at.offset:][:n], nil
}

// close gives up the region for good.
func (r *peerRegion) close() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.closed = true
	r.detachLocked()
}

func (r *peerRegion) detachLocked() {
	if r.mapping != nil {
		hostmemory.Retire(*r.mapping, r)
		r.mapping = nil
	}
}
