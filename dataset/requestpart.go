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
	// Only data sets of version 4 have these, see Request.
	Key        []int64
	Numbers    []float32
	Categories []int32

	mapping *mapping
}

// The number of sections in a flat file of requests. Workers of earlier versions may share the
// cache, so the files of their data sets keep the number that they expect.
const (
	requestSections       = 9
	rankerRequestSections = 12
)

// RequestRef is one request of a loaded file.
type RequestRef struct {
	*RequestPart
	Index int
}

// Number returns the number of the request among those of the data set.
func (r RequestRef) Number() int { return r.First + r.Index }

// request returns the request, with slices of the mapped memory. of describes the requests.
func (r RequestRef) request(of *Ranking) Request {
	i := r.Index
	counters := len(of.Counters)
	dims := of.userDims()
	lo, hi := int(r.Offset[i]), int(r.Offset[i+1])
	request := Request{
		User: int(r.User[i]), TimeMS: r.TimeMS[i], Chunk: r.Chunk[i],
		Item: r.Item[lo:hi], Surface: r.Surface[lo:hi], Labels: r.Labels[lo:hi],
		Counters: r.Counters[lo*counters : hi*counters], UserVectors: r.UserVectors[i*dims : (i+1)*dims],
	}
	if of.Tables != nil {
		numbers, categories := of.Features.CountFeatures()
		request.Key = r.Key[i]
		request.Numbers = r.Numbers[lo*numbers : hi*numbers]
		request.Categories = r.Categories[lo*categories : hi*categories]
	}
	return request
}

// LoadShown loads all requests of the data set or the sample, and the users and items that they
// name. Both are numbered as in ForRanker.
func (d *Dataset) LoadShown(ctx context.Context) (refs []RequestRef, err error) {
	d = d.ForRanker()
	if err := d.loadTexts(ctx); err != nil {
		return nil, fmt.Errorf("load data set %s: %w", d.src.URL(), err)
	}
	for _, r := range d.meta.listUserRanges() {
		if d.sampled > 0 {
			r.to = r.from + int(d.sampled*float64(r.to-r.from))
		}
		if err := d.Load(ctx, r.from, r.to); err != nil {
			return nil, err
		}
		more, err := d.LoadRequests(ctx, r.from, r.to)
		if err != nil {
			return nil, err
		}
		refs = append(refs, more...)
	}
	return refs, nil
}

// LoadRequests loads the requests of the users from..to-1, and returns them in the order of (user,
// time). The data set must have requests. Those of a ranker's visitors follow the requests of the
// last user, and User and Item then also know the numbers that only ForRanker has.
func (d *Dataset) LoadRequests(ctx context.Context, from, to int) (refs []RequestRef, err error) {
	if rankers := d.ForRanker(); rankers != d {
		if to == d.meta.Users {
			to = rankers.meta.Users
		}
		if err := cmp.Or(rankers.loadTexts(ctx), rankers.Load(ctx, d.meta.Users, to)); err != nil {
			return nil, err
		}
		return rankers.LoadRequests(ctx, from, to)
	}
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
	sections := requestSections
	if d.meta.isRankers {
		sections = rankerRequestSections
	}
	mp, err := flatFile{d.cacheDir, d.flatName(f.file()), sections, func(write func(...[]byte) error) error {
		p, err := readRequests(ctx, d.src, f, &d.meta)
		if err != nil {
			return err
		}
		all := [][]byte{
			littleendian.Bytes(p.User), littleendian.Bytes(p.TimeMS), littleendian.Bytes(p.Chunk),
			littleendian.Bytes(p.Offset), littleendian.Bytes(p.Item), littleendian.Bytes(p.Surface),
			littleendian.Bytes(p.Labels), littleendian.Bytes(p.Counters), littleendian.Bytes(p.UserVectors),
			littleendian.Bytes(p.Key), littleendian.Bytes(p.Numbers), littleendian.Bytes(p.Categories),
		}
		return write(all[:sections]...)
	}}.open(ctx)
	if err != nil {
		return nil, err
	}
	p := &RequestPart{
		First: first, mapping: mp,
		User: sectionAs[int32](mp, 0), TimeMS: sectionAs[int64](mp, 1), Chunk: sectionAs[int64](mp, 2),
		Offset: sectionAs[int32](mp, 3), Item: sectionAs[int32](mp, 4), Surface: sectionAs[int32](mp, 5),
		Labels: sectionAs[int32](mp, 6), Counters: sectionAs[float32](mp, 7), UserVectors: sectionAs[float32](mp, 8),
	}
	if d.meta.isRankers {
		p.Key = sectionAs[int64](mp, 9)
		p.Numbers = sectionAs[float32](mp, 10)
		p.Categories = sectionAs[int32](mp, 11)
	}
	return p, nil
}

// SpaceVectors returns the item vectors in the space of a representation of users.
func (d *Dataset) SpaceVectors(ctx context.Context, v UserVector) (Vectors, error) {
	if v.Items == nil {
		return d.RankerVectors(ctx)
	}
	d = d.ForRanker()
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
	if m.isRankers && !v.Absent {
		rows = m.Items
	}
	if items.Rows != rows || items.Cols != v.Dim {
		return fmt.Errorf("%s has %d vectors of %d: want %d of %d",
			v.Items.Name, items.Rows, items.Cols, rows, v.Dim)
	}
	return nil
}

// ReadEmbedder returns the file of the model that computes a representation of users. v.Model must
// be set.
func (d *Dataset) ReadEmbedder(ctx context.Context, v UserVector) ([]byte, error) {
	return fetchFile(ctx, d.src, v.Model.file())
}
