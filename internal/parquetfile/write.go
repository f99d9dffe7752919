package parquetfile

import "github.com/parquet-go/parquet-go"

// WriterOptions adds the options that all writers of the project share to a writer's own.
func WriterOptions(own ...parquet.WriterOption) []parquet.WriterOption {
	return append(own,
		// By default, a file has the version of the library, so other versions write other bytes.
		parquet.CreatedBy("ringleader", "1", ""),
		// fastparquet cannot read lists in pages of version 2.
		parquet.DataPageVersion(1),
		// Spark 3.3 and fastparquet cannot read the library's default encoding of texts.
		parquet.DefaultEncodingFor(parquet.ByteArray, &parquet.Plain))
}
