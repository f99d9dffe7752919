package main

import (
	"bytes"
	"context"
	"fmt"
	"math"
	"os"
	"path"
	"path/filepath"
	"strings"
	"time"

	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/coordinator/state"
	"github.com/ringleader-dev/ringleader/internal/atomicfile"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/objection"
	"github.com/ringleader-dev/ringleader/internal/place"
	"github.com/ringleader-dev/ringleader/internal/printable"
)

// A backup is a file on this machine, or an object in S3.

const (
	s3Scheme = "s3://"
	// backupLimit bounds the transfer of a backup, so that a timer's next run is not held up.
	backupLimit = 10 * time.Minute
)

// nameBackup adds a dated name to a folder, which ends with a slash.
func nameBackup(file string, now time.Time) string {
	if !strings.HasSuffix(file, "/") {
		return file
	}
	return file + now.UTC().Format("ringleader-2006-01-02T150405Z.backup")
}

// writeBackup replaces a backup in one step, unless the new content could not be restored.
func writeBackup(ctx context.Context, file string, content []byte) error {
	if _, err := state.ReadSnapshot(bytes.NewReader(content)); err != nil {
		return exitcode.With(exitcode.Input, fmt.Errorf("verify the backup: %w", err))
	}
	if !strings.HasPrefix(file, s3Scheme) {
		return exitcode.With(exitcode.Input, atomicfile.WriteFile(file, content, 0o600))
	}
	return useObject(ctx, file, func(ctx context.Context, store checkpoints.Store, name string) error {
		return checkpoints.WriteObject(ctx, store, name, content, false)
	})
}

func readBackup(ctx context.Context, file string) (content []byte, err error) {
	if !strings.HasPrefix(file, s3Scheme) {
		content, err = os.ReadFile(file)
		return content, exitcode.With(exitcode.Input, err)
	}
	err = useObject(ctx, file, func(ctx context.Context, store checkpoints.Store, name string) (err error) {
		content, err = checkpoints.ReadObject(ctx, store, name, math.MaxInt32)
		return err
	})
	return content, err
}

// useObject calls use with the folder and the name of an object in S3.
func useObject(ctx context.Context, url string, use func(context.Context, checkpoints.Store, string) error) error {
	folder, name := path.Split(url)
	if folder == s3Scheme || name == "" {
		return exitcode.With(exitcode.Usage, fmt.Errorf("FILE %s names no object; expected s3://BUCKET/NAME", printable.HideCredentials(url)))
	}
	ctx, cancel := context.WithTimeout(ctx, backupLimit)
	defer cancel()
	store, err := opener.Stores.OpenStore(ctx, folder)
	if err != nil {
		return err
	}
	defer store.Close()
	if err := use(ctx, store, name); err != nil {
		return open.WithStoreCode(fmt.Errorf("%s: %w", folder, err))
	}
	return nil
}

// checkBackupPlace objects to a backup that the workers could read. stores may be empty.
func checkBackupPlace(file, stores string, waivers objection.Waivers) error {
	if !strings.HasPrefix(file, s3Scheme) {
		file, _ = filepath.Abs(file) // an empty path lies below nothing
	}
	if stores == "" || !place.Of(file).Resolve().Within(place.Of(stores).Resolve()) {
		return nil
	}
	return waivers.Check(objection.ExposedBackup.Object(
		fmt.Sprintf("the backup would lie below --stores %s, where all workers can read it, and it contains every job's settings", printable.Escape(stores)),
		"keep it in a different bucket or folder"))
}
