package chaos

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"

	"github.com/ringleader-dev/ringleader/checkpoints"
)

// openStore opens the store of the run. The faults of its S3 server do not apply.
func (i *injector) openStore(ctx context.Context) (checkpoints.Store, error) {
	url := i.plan.Job.How.Store
	if i.server == nil {
		return i.plan.Opener.Stores.OpenStore(ctx, url)
	}
	return i.server.openStore(ctx, url)
}

// damageCheckpoint flips a bit in the middle of a file of the newest checkpoint, or cuts the file
// off there.
func (i *injector) damageCheckpoint(ctx context.Context, f fault) error {
	store, err := i.openStore(ctx)
	if err != nil {
		return err
	}
	defer store.Close()
	name, err := chooseFile(ctx, store, f)
	if err != nil {
		return err
	}
	body, err := store.Open(ctx, name)
	if err != nil {
		return err
	}
	b, err := io.ReadAll(body)
	if err = errors.Join(err, body.Close()); err != nil {
		return err
	}
	if middle := len(b) / 2; f.kind == "tear" {
		b = b[:middle]
	} else {
		b[middle] ^= 1
	}
	i.damaged[path.Dir(name)] = true
	return store.Put(ctx, name, bytes.NewReader(b), int64(len(b)), nil, false)
}

// chooseFile returns the name of a file with tensors of the newest checkpoint.
func chooseFile(ctx context.Context, store checkpoints.Store, f fault) (string, error) {
	found, err := checkpoints.List(ctx, store, "")
	if errors.Is(err, checkpoints.ErrUnavailable) {
		return "", fmt.Errorf("%w: %w", err, errNoTarget)
	} else if err != nil {
		return "", err
	}
	newest := slices.IndexFunc(found, func(f checkpoints.Found) bool { return f.Committed })
	if newest < 0 {
		return "", fmt.Errorf("no checkpoint yet: %w", errNoTarget)
	}
	dir := found[newest].Dir
	objects, err := store.List(ctx, dir+"/")
	if err != nil {
		return "", err
	}
	objects = slices.DeleteFunc(objects, func(o checkpoints.Info) bool { return path.Ext(o.Name) != ".safetensors" })
	if len(objects) == 0 {
		return "", fmt.Errorf("%s has no files: %w", dir, errNoTarget)
	}
	return objects[int(f.step)%len(objects)].Name, nil
}
