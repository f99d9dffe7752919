package dataset

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/ringleader-dev/ringleader/internal/littleendian"
)

// RequestPart is a loaded file of requests, in the order of (user, time). Its slices are mapped
// memory: do not write to them. Impressions of request r are Offset[r] .. Offset[r+1]-1.
type RequestPart struct {
	First       int // number of the first request, among those of all files
	User        []int32
	TimeMS      []int64
	Chunk       []int64
	Offset      []int32
	Item        []int32
	Surface     []int32
	Labels      []int32
	Counters    []float32 // impressions x counters
	UserVectors []float32 // requests x the dimensions of all representations

	mapping *mapping
}

// requestSections is the number of sections in a flat file of requests.
const requestSections = 9

// RequestRef is one request of a loaded file.
type RequestRef struct {
	*RequestPart
	Index int
}

// Number returns the number of the request among those of the data set.
func (r RequestRef) Number() int { return r.First + r.Index }

// request returns the request, with slices of the mapped memory. of describes the requests.
func (r RequestRef) request(of *Ranking) Request {
	i, counters, dims := r.Index, len(of.Counters), of.userDims()
	lo, hi := int(r.Offset[i]), int(r.Offset[i+1])
	return Request{
		User: int(r.User[i]), TimeMS: r.TimeMS[i], Chunk: r.Chunk[i],
		Item: r.Item[lo:hi], Surface: r.Surface[lo:hi], Labels: r.Labels[lo:hi],
		Counters: r.Counters[lo*counters : hi*counters], UserVectors: r.UserVectors[i*dims : (i+1)*dims],
	}
}

// LoadRequests loads the requests of the users from..to-1, and returns them in the order of (user,
// time). The data set must have requests.
func (d *Dataset) LoadRequests(ctx context.Context, from, to int) (refs []RequestRef, err error) {
	if len(d.requests) < len(d.meta.Ranking.Files) {
		return nil, fmt.Errorf("load requests of %s: they are kept only for serving; expected an import", d.src.URL())
	}
	d.loading.Lock()
	defer d.loading.Unlock()
	files, first := d.meta.Ranking.Files, 0
	for i, f := range files {
		if f.FirstUser < to && (i+1 == len(files) || files[i+1].FirstUser > from) {
			p := d.requests[i].Load()
			if p == nil {
				if p, err = d.openRequests(ctx, f, first); err != nil {
					return nil, fmt.Errorf("load requests of %s: %w", d.src.URL(), err)
				}
				d.requests[i].Store(p)
			}
			lo, _ := slices.BinarySearch(p.User, int32(from))
			hi, _ := slices.BinarySearch(p.User, int32(to))
			for r := lo; r < hi; r++ {
				refs = append(refs, RequestRef{p, r})
			}
		}
		first += f.Requests
	}
	return refs, nil
}

// openRequests fetches, decodes and maps a file of requests.
func (d *Dataset) openRequests(ctx context.Context, f RequestFile, first int) (*RequestPart, error) {
	mp, err := flatFile{d.cacheDir, d.flatName(f.file()), requestSections, func(write func(...[]byte) error) error {
		p, err := readRequests(ctx, d.src, f, &d.meta)
		if err != nil {
			return err
		}
		return write(littleendian.Bytes(p.User), littleendian.Bytes(p.TimeMS), littleendian.Bytes(p.Chunk),
			littleendian.Bytes(p.Offset), littleendian.Bytes(p.Item), littleendian.Bytes(p.Surface),
			littleendian.Bytes(p.Labels), littleendian.Bytes(p.Counters), littleendian.Bytes(p.UserVectors))
	}}.open(ctx)
	if err != nil {
		return nil, err
	}
	return &RequestPart{
		First: first, mapping: mp,
		User: sectionAs[int32](mp, 0), TimeMS: sectionAs[int64](mp, 1), Chunk: sectionAs[int64](mp, 2),
		Offset: sectionAs[int32](mp, 3), Item: sectionAs[int32](mp, 4), Surface: sectionAs[int32](mp, 5),
		Labels: sectionAs[int32](mp, 6), Counters: sectionAs[float32](mp, 7), UserVectors: sectionAs[float32](mp, 8),
	}, nil
}

// SpaceVectors returns the item vectors in the space of a representation of users.
func (d *Dataset) SpaceVectors(ctx context.Context, v UserVector) (Vectors, error) {
	if v.Items == nil {
		return d.Vectors(), nil
	}
	var items Vectors
	err := withMatrix(ctx, d.src, v.Items.file(), d.cacheDir, func(m Vectors) error {
		if err := d.meta.checkSpace(v, m); err != nil {
			return err
		}
		items = Vectors{Rows: m.Rows, Cols: m.Cols, Data: m.flatten()}
		return nil
	})
	return items, err
}

// checkSpace checks that there is a vector of each item in the space of a representation of users.
func (m *Meta) checkSpace(v UserVector, items Vectors) error {
	rows := cmp.Or(m.Fitted, m.Items) // kept requests know only the import's items
	if items.Rows != rows || items.Cols != v.Dim {
		return fmt.Errorf("%s has %d vectors of %d: want %d of %d",
			v.Items.Name, items.Rows, items.Cols, rows, v.Dim)
	}
	return nil
}
