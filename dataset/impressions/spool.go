package impressions

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"io"
	"os"
	"slices"

	"github.com/ringleader-dev/ringleader/internal/littleendian"
)

// spool is a temporary file that takes impressions by user, and returns them by day and user. Each
// day has a buffer, and a list of the places to which it was written.
//
// A record has the impressions of one user on one day: the length of the id, their number, and
// whether they are old; the id; and then each one's spooledFields, numbers and categories.
type spool struct {
	file    *os.File
	size    int64
	columns columns
	days    map[int64]*spooledDay // by the start of the day
}

type spooledDay struct {
	written []io.Reader
	buffer  []byte
}

const (
	spooledFields = 6
	spoolBuffer   = 32 << 10
)

func newSpool(dir string, c columns) (*spool, error) {
	file, err := os.CreateTemp(dir, "impressions-")
	if err != nil {
		return nil, err
	}
	return &spool{file: file, columns: c, days: map[int64]*spooledDay{}}, nil
}

// writeUser sorts some impressions of a user by time, and appends them. isOld says that the data
// set has them already. Such a record must come first.
func (s *spool) writeUser(id string, shown []Impression, isOld bool) error {
	byTime := func(a, b Impression) int { return cmp.Compare(a.TimeMS, b.TimeMS) }
	if !slices.IsSortedFunc(shown, byTime) {
		slices.SortFunc(shown, byTime)
	}
	for len(shown) > 0 {
		start, n := startOfDay(shown[0].TimeMS), 1
		for n < len(shown) && shown[n].TimeMS < start+dayMS {
			n++
		}
		if err := s.writeRecord(start, id, shown[:n], isOld); err != nil {
			return err
		}
		shown = shown[n:]
	}
	return nil
}

func (s *spool) writeRecord(startMS int64, id string, shown []Impression, isOld bool) error {
	day := s.days[startMS]
	if day == nil {
		day = &spooledDay{}
		s.days[startMS] = day
	}
	head := [3]int64{int64(len(id)), int64(len(shown))}
	if isOld {
		head[2] = 1
	}
	b := append(append(day.buffer, littleendian.Bytes(head[:])...), id...)
	for i := range shown {
		x := &shown[i]
		fields := [spooledFields]int64{x.TimeMS, x.Key, x.Chunk, int64(x.Item), int64(x.Surface), int64(x.Labels)}
		b = append(b, littleendian.Bytes(fields[:])...)
		b = append(b, littleendian.Bytes(x.Numbers)...)
		b = append(b, littleendian.Bytes(x.Categories)...)
	}
	if day.buffer = b; len(b) < spoolBuffer {
		return nil
	}
	day.written = append(day.written, io.NewSectionReader(s.file, s.size, int64(len(b))))
	s.size += int64(len(b))
	if day.buffer = b[:0]; cap(b) > 4*spoolBuffer {
		day.buffer = nil
	}
	_, err := s.file.Write(b)
	return err
}

// record has impressions of one user on one day.
type record struct {
	pieceItems int // of a stored day, see dataset.DayPart
	id         string
	shown      []Impression
	isOld      bool
}

// readDay returns a function that gives the next record of a day, or nil at the end. It may be
// called once for each day.
func (s *spool) readDay(startMS int64) func() (*record, error) {
	day := cmp.Or(s.days[startMS], &spooledDay{})
	in := bufio.NewReaderSize(io.MultiReader(append(day.written, bytes.NewReader(day.buffer))...), 1<<16)
	return func() (*record, error) {
		var head [3]int64
		if _, err := io.ReadFull(in, littleendian.Bytes(head[:])); errors.Is(err, io.EOF) {
			return nil, nil
		} else if err != nil {
			return nil, err
		}
		id := make([]byte, head[0])
		_, err := io.ReadFull(in, id)
		r := &record{id: string(id), shown: make([]Impression, head[1]), isOld: head[2] == 1}
		n, c := s.columns.numbers, s.columns.categories
		numbers, categories := make([]float32, len(r.shown)*n), make([]int32, len(r.shown)*c)
		fields := make([]int64, spooledFields)
		for i := range r.shown {
			x := &r.shown[i]
			x.Numbers, x.Categories = numbers[i*n:][:n], categories[i*c:][:c]
			for _, to := range [...][]byte{littleendian.Bytes(fields), littleendian.Bytes(x.Numbers), littleendian.Bytes(x.Categories)} {
				if err == nil {
					_, err = io.ReadFull(in, to)
				}
			}
			x.TimeMS, x.Key, x.Chunk = fields[0], fields[1], fields[2]
			x.Item, x.Surface, x.Labels = int32(fields[3]), int32(fields[4]), int32(fields[5])
		}
		return r, err
	}
}

// close removes the file. s may be nil.
func (s *spool) close() error {
	if s == nil {
		return nil
	}
	return errors.Join(s.file.Close(), os.Remove(s.file.Name()))
}
