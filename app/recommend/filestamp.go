package recommend

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"strings"
	"time"

	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/job/project"
)

// A server cannot tell damaged files from those that are still being copied. So it takes a stamp of
// the files before it reads them, and after a failure it reads them again once the stamp changes.

// blindRetry is how often the stamp of files changes if they cannot be listed.
const blindRetry = time.Minute

func blindStamp() string { return time.Now().Truncate(blindRetry).String() }

// stampFiles returns a fingerprint of the names, sizes and times of the files in some folders of a
// store. The empty folder is the whole store.
func stampFiles(ctx context.Context, store checkpoints.Store, folders ...string) string {
	h := sha256.New()
	for _, folder := range folders {
		files, err := store.List(ctx, strings.TrimPrefix(folder+"/", "/"))
		if err != nil {
			return blindStamp()
		}
		for _, f := range files {
			fmt.Fprintln(h, f.Name, f.Size, f.Modified.UnixNano())
		}
	}
	return hex.EncodeToString(h.Sum(nil))
}

func stampData(ctx context.Context, stores open.Stores, dataURL string) string {
	store, err := stores.OpenStore(ctx, dataURL)
	if err != nil {
		return blindStamp()
	}
	defer store.Close()
	return stampFiles(ctx, store, "")
}

// stampRun covers the files from which a model of a run can be loaded. It leaves out the rest of
// the store, which changes all the time while the run trains.
func stampRun(ctx context.Context, stores open.Stores, runURL string) string {
	run, err := stores.FindRun(ctx, runURL, nil)
	if err != nil {
		return blindStamp()
	}
	defer run.Store.Close()
	folders := []string{checkpoints.SharedFolder, checkpoints.TermsFolder, project.CopyFolder}
	for _, c := range run.Checkpoints {
		if c.Committed {
			folders = append(folders, c.Dir)
		}
	}
	return stampFiles(ctx, run.Store, folders...)
}
