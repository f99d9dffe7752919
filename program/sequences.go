package program

import (
	"context"
	"os"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/internal/littleendian"
	"github.com/ringleader-dev/ringleader/program/internal/pyproc"
)

// sequences are the users of a data set who train. Python maps their memory.
type sequences struct {
	file   *os.File
	digest string // of the data set
	items  int    // in the catalogue
}

// loadSequences copies the actions up to the cut of all users who are not held out and have at
// least two of them.
func loadSequences(ctx context.Context, data *dataset.Dataset) (*sequences, error) {
	m := data.Meta()
	if err := data.Load(ctx, m.HeldoutUsers, m.Users); err != nil {
		return nil, err
	}
	var h histories
	for u := m.HeldoutUsers; u < m.Users; u++ {
		q := data.User(u)
		if n, _ := m.EvalRange(&q); n > 1 {
			h.add(q.Item[:n], q.TimeMS[:n], q.Action[:n])
		}
	}
	file, err := h.share()
	if err != nil {
		return nil, err
	}
	return &sequences{file, m.Digest, m.Items}, nil
}

// close releases the memory. A nil s has none.
func (s *sequences) close() {
	if s != nil {
		_ = s.file.Close()
	}
}

// histories are the actions of some users, as data/sequences.py reads them.
type histories struct {
	ends                  []int64 // by user: the number of actions up to the user's last one
	items, times, actions []int64
}

func (h *histories) add(items []int32, times []int64, actions []int32) {
	h.items, h.times, h.actions = appendLong(h.items, items), append(h.times, times...), appendLong(h.actions, actions)
	h.ends = append(h.ends, int64(len(h.items)))
}

func appendLong(to []int64, from []int32) []int64 {
	for _, x := range from {
		to = append(to, int64(x))
	}
	return to
}

// share copies the histories to memory that the program can map.
func (h *histories) share() (*os.File, error) {
	file, err := pyproc.MemoryFile("histories")
	if err != nil {
		return nil, err
	}
	for _, column := range [][]int64{{int64(len(h.ends)), 0}, h.ends, h.items, h.times, h.actions} {
		if _, err := file.Write(littleendian.Bytes(column)); err != nil {
			file.Close()
			return nil, err
		}
	}
	return file, nil
}
