package serving

import (
	"context"
	"io"

	"github.com/parquet-go/parquet-go"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/internal/parquetfile"
)

const retiredTable = "retired.parquet"

// retiredItem is a row of retiredTable.
type retiredItem struct {
	Item string `parquet:"item"`
	Row  int32  `parquet:"row"` // in the files of the items
}

// makeRetired lists the items that no list may have. They keep their rows in the other files,
// because histories refer to them. It returns no file if no item is retired.
func (x *export) makeRetired(ctx context.Context) ([]checkpoints.FileInfo, error) {
	var rows []retiredItem
	for _, item := range x.Data.RetiredItems() {
		id, _, _ := x.Data.Item(int(item))
		rows = append(rows, retiredItem{Item: id, Row: item})
	}
	if len(rows) == 0 {
		return nil, nil
	}
	info, err := x.storeFile(ctx, retiredTable, func(w io.Writer) error {
		return parquet.Write(w, rows, parquetfile.WriterOptions(parquet.Compression(&parquet.Uncompressed))...)
	})
	return []checkpoints.FileInfo{info}, err
}
