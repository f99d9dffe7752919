package serving

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/parquet-go/parquet-go"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/internal/littleendian"
)

const (
	itemsMatrix = "items.safetensors"
	itemsTable  = "items.parquet"
)

// makeItems embeds the whole catalogue and writes its files.
func (x *export) makeItems(ctx context.Context) ([]checkpoints.FileInfo, error) {
	embeddings, err := x.towers.EmbedItems(ctx)
	if err != nil {
		return nil, err
	}
	dim, halves := x.id.Dim, make([]uint16, len(embeddings))
	for i := range x.meta.Items {
		if err := toHalves(halves[i*dim:(i+1)*dim], embeddings[i*dim:(i+1)*dim]); err != nil {
			id, _, _ := x.Data.Item(i)
			return nil, fmt.Errorf("item %s: %w", id, err)
		}
	}
	table, err := x.storeFile(ctx, itemsTable, func(w io.Writer) error { return x.writeItems(w, halves) })
	if err != nil {
		return nil, err
	}
	matrix, err := x.storeFile(ctx, itemsMatrix, func(w io.Writer) error {
		if err := x.writeHeader(w, x.meta.Items); err != nil {
			return err
		}
		_, err := w.Write(littleendian.Bytes(halves))
		return err
	})
	return []checkpoints.FileInfo{table, matrix}, err
}

// writeItems writes the table of the catalogue.
func (x *export) writeItems(w io.Writer, halves []uint16) error {
	t := newTableWriter(w, itemTable)
	for i := range x.meta.Items {
		id, _, _ := x.Data.Item(i)
		if err := t.writeRow(halves[i*x.id.Dim:(i+1)*x.id.Dim], parquet.ByteArrayValue([]byte(id))); err != nil {
			return errors.Join(err, t.close())
		}
	}
	return t.close()
}
