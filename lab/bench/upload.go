package bench

import (
	"bytes"
	"context"
	"errors"
	"io"

	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/s3"
)

// measureStore measures the upload of a checkpoint and its reading. For S3, each upload is followed
// by one of the same bytes with the client library alone.
func (o *CheckpointOptions) measureStore(ctx context.Context, r *CheckpointReport, store checkpoints.Store, state *checkpoints.State) error {
	files, err := readParts(state)
	if err != nil {
		return err
	}
	plainStore, isS3 := store.(*s3.Store)
	var upload, plain, verify samples
	for range o.Trials {
		var dir string
		err := upload.measureRun(func() (err error) {
			dir, err = checkpoints.Write(ctx, store, "", state, []byte("{}"), checkpoints.Manifest{Volatile: checkpoints.Volatile{Program: o.Program}})
			return err
		})
		if err == nil {
			err = verify.measureRun(func() error { return errors.Join(checkpoints.Verify(ctx, store, dir)...) })
		}
		if err == nil {
			err = checkpoints.Delete(ctx, store, dir)
		}
		if err == nil && isS3 {
			err = plain.measureRun(func() error { return putPlain(ctx, plainStore, files) })
		}
		if err == nil && isS3 {
			err = deletePlain(ctx, store, files)
		}
		if err != nil {
			return open.WithStoreCode(err)
		}
	}
	r.Upload, r.Verify = summarize(upload.wall), summarize(verify.wall)
	r.UploadMiBps = r.StateMiB / r.Upload.Median
	if isS3 {
		r.Plain = summarize(plain.wall)
		r.PlainMiBps = r.StateMiB / r.Plain.Median
		r.UploadShare = r.UploadMiBps / r.PlainMiBps
	}
	return nil
}

// plainFile is a file of a checkpoint, in memory.
type plainFile struct {
	name    string
	content []byte
}

func readParts(state *checkpoints.State) (files []plainFile, err error) {
	parts, err := checkpoints.Plan(state, []byte("{}"))
	if err != nil {
		return nil, err
	}
	for _, p := range parts {
		content, err := io.ReadAll(p.Reader())
		if err != nil {
			return nil, err
		}
		files = append(files, plainFile{"plain/" + p.Name, content})
	}
	return files, nil
}

func putPlain(ctx context.Context, store *s3.Store, files []plainFile) error {
	for _, f := range files {
		if err := store.PutPlain(ctx, f.name, bytes.NewReader(f.content), int64(len(f.content))); err != nil {
			return err
		}
	}
	return nil
}

func deletePlain(ctx context.Context, store checkpoints.Store, files []plainFile) error {
	for _, f := range files {
		if err := store.Delete(ctx, f.name); err != nil {
			return err
		}
	}
	return nil
}
