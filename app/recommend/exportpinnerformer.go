package recommend

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"io"
	"path/filepath"
	"slices"

	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/app/runs"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/safetensors"
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/internal/atomicfile"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/littleendian"
	"github.com/ringleader-dev/ringleader/job/recspec"
)

// exportConfig is config.json of an export, which python/ringleader/pinnerformer reads.
type exportConfig struct {
	Version   int           `json:"version"`
	State     string        `json:"state_digest"`
	AsOfMS    int64         `json:"as_of_ms"`
	Model     recspec.Model `json:"model"`
	Precision string        `json:"precision"`
	Actions   []string      `json:"actions"`
	Positive  []bool        `json:"positive"`
	Surfaces  []string      `json:"surfaces"`
	Durations bool          `json:"durations"`
	// HeldoutUsers are the first users of the histories.
	HeldoutUsers int     `json:"heldout_users"`
	RetiredItems []int32 `json:"retired_items,omitempty"`
}

// ExportPinnerFormer fills a new directory with a model and with all that Embed would read of a
// data set: the vectors of its items, and the actions of its users up to asOf. c has its job.
func ExportPinnerFormer(ctx context.Context, opener open.Opener, c *open.Checkpoint, dataURL, asOf, dir string, warn io.Writer) error {
	switch w := &c.Job.What; {
	case w.HasProgram():
		return exitcode.With(exitcode.Usage, errors.New("--data: the job has what.program; want a job of PinnerFormer, or no --data"))
	case w.Task == recspec.TaskRank:
		return exitcode.With(exitcode.Usage, errors.New("--data: the job has what.task rank, for which there is no PyTorch module; want --out"))
	}
	return runs.FillDirectory(dir, func(filled string) (err error) {
		data, err := openPresent(ctx, opener, dataURL, asOf, true)
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, data.close()) }()
		f, err := fitToData(ctx, opener, c, data.Dataset, warn)
		if err != nil {
			return err
		}
		return writeExport(ctx, filled, c, f.params, data)
	})
}

func writeExport(ctx context.Context, dir string, c *open.Checkpoint, params []checkpoints.Tensor, data *present) error {
	items, err := data.Items(ctx)
	if err != nil {
		return err
	}
	itemIDs := make([]string, len(items))
	for i, item := range items {
		itemIDs[i] = item.ID
	}
	m, h := data.Meta(), selectHistories(data)
	heldout, _ := slices.BinarySearch(h.users, m.HeldoutUsers)
	config := exportConfig{
		Version: 1, State: c.State.Digest().String(), AsOfMS: data.asOfMS, Model: c.Job.What.Model, Precision: c.Job.What.Precision,
		Actions: m.Types, Positive: m.Positive, Surfaces: append([]string{}, m.Surfaces...), Durations: m.Durations, HeldoutUsers: heldout,
		RetiredItems: data.RetiredItems(),
	}
	asJSON := func(value any) func(io.Writer) error {
		return func(w io.Writer) error { return json.NewEncoder(w).Encode(value) }
	}
	for name, write := range map[string]func(io.Writer) error{
		"config.json":           asJSON(config),
		"item_ids.json":         asJSON(itemIDs),
		"user_ids.json":         asJSON(h.ids),
		"model.safetensors":     func(w io.Writer) error { return runs.WriteParams(w, c, params) },
		"items.safetensors":     func(w io.Writer) error { return writeItemVectors(w, data.VectorsAt(data.asOfMS)) },
		"histories.safetensors": h.write,
	} {
		if err := errors.Join(atomicfile.Write(filepath.Join(dir, name), 0o666, true, write), ctx.Err()); err != nil {
			return err
		}
	}
	return nil
}

// writeItemVectors writes the frozen vectors, and the columns that replace their last ones in the
// item tower.
func writeItemVectors(w io.Writer, v dataset.Vectors) error {
	tensors := []safetensors.Tensor{{Name: "vectors", Shape: []int{v.Rows, v.Cols}, Data: safetensors.Float32s(v.Data)}}
	if v.Half != nil {
		tensors[0].Data = safetensors.Float16s(v.Half)
	}
	if v.Recent != nil {
		tensors = append(tensors, safetensors.Tensor{Name: "recent", Shape: []int{v.Rows, dataset.DegreeColumns}, Data: safetensors.Float32s(v.Recent)})
	}
	file, err := safetensors.NewFile(nil, tensors...)
	if err == nil {
		_, err = file.WriteTo(w)
	}
	return err
}

// histories are the users of a data set who have an action up to some time.
type histories struct {
	data    *dataset.Dataset
	users   []int
	ids     []string
	offsets []int64 // of each user's first action, and of the end
}

func selectHistories(data *present) histories {
	h := histories{data: data.Dataset, ids: []string{}, offsets: []int64{0}}
	for u := range data.Users() {
		q := data.User(u)
		if n, _ := slices.BinarySearch(q.TimeMS, data.asOfMS+1); n > 0 {
			h.offsets = append(h.offsets, h.offsets[len(h.users)]+int64(n))
			h.users, h.ids = append(h.users, u), append(h.ids, q.ID)
		}
	}
	return h
}

// write streams one column after the other, so that the actions need not fit in memory.
func (h histories) write(w io.Writer) error {
	entries := []safetensors.Entry{{Name: "offsets", Type: safetensors.I64, Shape: []int{len(h.offsets)}}}
	columns := map[string]func(dataset.Sequence) []byte{}
	add := func(name string, dtype safetensors.DType, read func(dataset.Sequence) []byte) {
		columns[name] = read
		entries = append(entries, safetensors.Entry{Name: name, Type: dtype, Shape: []int{int(h.offsets[len(h.users)])}})
	}
	add("item", safetensors.I32, func(q dataset.Sequence) []byte { return littleendian.Bytes(q.Item) })
	add("time_ms", safetensors.I64, func(q dataset.Sequence) []byte { return littleendian.Bytes(q.TimeMS) })
	add("action", safetensors.I32, func(q dataset.Sequence) []byte { return littleendian.Bytes(q.Action) })
	if len(h.data.Meta().Surfaces) > 0 {
		add("surface", safetensors.I32, func(q dataset.Sequence) []byte { return littleendian.Bytes(q.Surface) })
	}
	if h.data.Meta().Durations {
		add("duration", safetensors.F32, func(q dataset.Sequence) []byte { return littleendian.Bytes(q.Duration) })
	}
	header, order, err := safetensors.Layout(nil, entries)
	if err != nil {
		return err
	}
	out := bufio.NewWriter(w) // Flush returns the first error
	out.Write(header)
	for _, e := range order {
		read := columns[e.Name]
		if read == nil {
			out.Write(littleendian.Bytes(h.offsets))
			continue
		}
		for i, u := range h.users {
			out.Write(read(h.data.User(u))[:int(h.offsets[i+1]-h.offsets[i])*e.Type.Size()])
		}
	}
	return out.Flush()
}
