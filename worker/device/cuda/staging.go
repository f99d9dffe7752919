//go:build cuda

package cuda

import (
	"errors"
	"unsafe"

	"gorgonia.org/cu"
)

// A lane's pinned buffer has stagingParts parts of stagingPartBytes.
const (
	stagingParts, stagingPartBytes = 4, 4 << 20
	stagingBytes                   = stagingParts * stagingPartBytes
)

// staging is the pinned buffer of a lane, through which copies of other memory pass. So each copy
// runs on the lane's own stream, beside those of other lanes. Uploads fill its parts in turn. They
// wait only for the copies from the part that they begin again, which are usually those of an
// earlier shard, so the GPU keeps its later work. All methods need a current context.
type staging struct {
	memory   []byte
	isPinned bool
	// read[i] follows the last copy from part i in the stream, once uploads have left that part.
	read [stagingParts]cu.Event
	part int
	used int // bytes of the part
}

func (s *staging) open() (err error) {
	s.memory, err = allocatePinned(stagingBytes)
	if s.isPinned = err == nil; !s.isPinned {
		s.memory = make([]byte, stagingBytes) // the driver copies it more slowly, and waits
	}
	return makeEvents(s.read[:], cu.DisableTiming)
}

func (s *staging) close() error {
	err := destroyEvents(s.read[:])
	if s.isPinned {
		err = errors.Join(err, cu.MemFreeHost(unsafe.Pointer(&s.memory[0])))
	}
	*s = staging{}
	return err
}

// takeRoom returns up to n bytes that no pending copy reads, and n if a part can hold them. The
// caller queues its copy from them before the next call.
func (s *staging) takeRoom(stream cu.Stream, n int) ([]byte, error) {
	if n = min(n, stagingPartBytes); s.used+n > stagingPartBytes {
		if err := s.read[s.part].Record(stream); err != nil {
			return nil, err
		}
		s.part, s.used = (s.part+1)%stagingParts, 0
		if err := s.read[s.part].Synchronize(); err != nil {
			return nil, err
		}
	}
	room := s.memory[s.part*stagingPartBytes+s.used:][:n]
	s.used += n
	return room, nil
}

// makeEvents makes events at which a thread sleeps. destroyEvents undoes it, also after an error.
func makeEvents(events []cu.Event, flags cu.EventFlags) (err error) {
	for i := range events {
		if events[i], err = cu.MakeEvent(flags | cu.BlockingSyncEvent); err != nil {
			return err
		}
	}
	return nil
}

func destroyEvents(events []cu.Event) (err error) {
	for i := range events {
		if events[i] != (cu.Event{}) {
			err = errors.Join(err, cu.DestroyEvent(&events[i]))
			events[i] = cu.Event{}
		}
	}
	return err
}
