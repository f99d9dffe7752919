package dataset

import (
	"context"

	"github.com/ringleader-dev/ringleader/internal/littleendian"
)

// sequences is a decoded file of sequences: the columns of all actions, and the users.
type sequences struct {
	mapping  *mapping // that has the slices; nil if they are not in a flat file
	offset   []int64  // len(hash)+1: where a user's actions begin
	hash     []uint64 // Meta.HashUser by user
	time     []int64
	item     []int32
	action   []int32
	surface  []int32   // nil without the column
	duration []float32 // nil without the column
	idOffset []int64
	id       []byte
}

// sequenceSections is the number of sections in a flat file of sequences.
const sequenceSections = 9

// openSequences fetches and decodes a file of sequences, and maps the result, which is a flat file
// in dir. Files of version 1 have no content hash to compare.
func openSequences(ctx context.Context, src Source, f File, meta *Meta, dir, name string) (*sequences, error) {
	mp, err := flatFile{dir, name, sequenceSections, func(write func(...[]byte) error) error {
		s, problems := readSequences(ctx, src, f, meta)
		if len(problems) > 0 {
			return problems[0]
		}
		if f.Content != "" {
			if err := checkContent(f, s.describe(f)); err != nil {
				return err
			}
		}
		return write(littleendian.Bytes(s.offset), littleendian.Bytes(s.hash), littleendian.Bytes(s.time),
			littleendian.Bytes(s.item), littleendian.Bytes(s.action), littleendian.Bytes(s.surface),
			littleendian.Bytes(s.duration), littleendian.Bytes(s.idOffset), s.id)
	}}.open(ctx)
	if err != nil {
		return nil, err
	}
	return &sequences{
		mapping: mp, offset: sectionAs[int64](mp, 0), hash: sectionAs[uint64](mp, 1),
		time: sectionAs[int64](mp, 2), item: sectionAs[int32](mp, 3), action: sectionAs[int32](mp, 4),
		surface: sectionAs[int32](mp, 5), duration: sectionAs[float32](mp, 6),
		idOffset: sectionAs[int64](mp, 7), id: mp.sections[8],
	}, nil
}

// flatName returns the name of the flat file for a file of the data set.
func (d *Dataset) flatName(f File) string { return d.meta.Digest[:32] + "-" + f.Content + flatSuffix }

// actions returns the actions of the file's user u, without the id.
func (s *sequences) actions(u int) Sequence {
	a, b := s.offset[u], s.offset[u+1]
	q := Sequence{Item: s.item[a:b:b], TimeMS: s.time[a:b:b], Action: s.action[a:b:b]}
	if s.surface != nil {
		q.Surface = s.surface[a:b:b]
	}
	if s.duration != nil {
		q.Duration = s.duration[a:b:b]
	}
	return q
}

// user returns the actions of the file's user u, with the id.
func (s *sequences) user(u int) Sequence {
	q := s.actions(u)
	q.ID = s.userID(u)
	return q
}

func (s *sequences) userID(u int) string { return string(s.id[s.idOffset[u]:s.idOffset[u+1]]) }
