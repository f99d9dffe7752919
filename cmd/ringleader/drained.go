package main

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/ringleader-dev/ringleader/coordinator/client"
	"github.com/ringleader-dev/ringleader/internal/atomicfile"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// drainedFile returns the path of the file that remembers `ringleader worker drain`. Supervisors
// start a worker again after it has left, and it must not join its gang again.
func drainedFile(dir string) string { return filepath.Join(dir, "drained") }

func isDrained(dir string) bool {
	_, err := os.Stat(drainedFile(dir))
	return err == nil
}

// rememberDrain returns a function that writes the file of a worker's directory.
func rememberDrain(dir string, log *slog.Logger) func() {
	return func() {
		text := time.Now().UTC().Format(time.RFC3339) + "\n"
		if err := atomicfile.WriteFile(drainedFile(dir), []byte(text), 0o666); err != nil {
			log.Error("remember that this worker is drained; it will work again if it is started again", "error", err)
		}
	}
}

// waitForUndrain returns when the worker may work, or ctx has ended. A drained worker does not open
// its device meanwhile, because the device may be under repair. An error in the flags or the key
// does not end the wait: the worker reports it when it begins to work.
func (w *workerFlags) waitForUndrain(ctx context.Context, log *slog.Logger) {
	if !isDrained(w.dir) {
		return
	}
	cl, self, err := w.dialDrained(log)
	if err != nil {
		waitWhileDrained(ctx, w.dir, log, func() (bool, error) { return false, err })
		return
	}
	defer cl.Close()
	waitWhileDrained(ctx, w.dir, log, func() (bool, error) { return cl.ReportDrained(ctx, self) })
}

// dialDrained returns a client for a drained worker, and what the worker says about itself.
func (w *workerFlags) dialDrained(log *slog.Logger) (_ *client.Client, self *rpcpb.WorkerInfo, err error) {
	self = &rpcpb.WorkerInfo{Id: w.id, Device: w.device.Name, Version: version, Programs: &w.programs}
	if self.Id == "" {
		if self.Id, err = loadWorkerID(w.dir); err != nil {
			return nil, nil, err
		}
	}
	labels, badLabels := job.ParseLabels(w.labels)
	host, noHost := os.Hostname()
	keys, err := w.cluster.openKeys(log)
	if err = errors.Join(err, badLabels, noHost); err != nil {
		return nil, nil, err
	}
	self.Host, self.Label = host, labels.Map()
	who, err := keys.Worker(self.Id)
	if err != nil {
		return nil, nil, err
	}
	// The short timeout keeps the looks at the file frequent while no leader answers.
	options := client.Options{Timeout: 3 * time.Second, Attempt: time.Second}
	options.Learned, options.Learn = recallCoordinators(w.dir, w.cluster.coordinators, log)
	cl, err := client.Dial(w.cluster.coordinators, who, options)
	return cl, self, err
}

// waitWhileDrained returns when a worker's directory has no file "drained", or ctx has ended. It
// calls askLeader every second, and removes the file if the answer is that the worker is undrained.
func waitWhileDrained(ctx context.Context, dir string, log *slog.Logger, askLeader func() (undrained bool, err error)) {
	path := drainedFile(dir)
	log.Warn("this worker was drained and stays away from the cluster; run ringleader worker undrain, or remove the file, to let it work again", "file", path)
	for warned := false; isDrained(dir); {
		undrained, err := askLeader()
		if undrained {
			log.Info("a coordinator lets this worker work again")
			if err := os.Remove(path); err != nil {
				log.Error("forget that this worker was drained; it will wait again after its next start", "error", err)
			}
			return
		}
		if err != nil && !warned && ctx.Err() == nil {
			log.Warn("the coordinators cannot list or undrain this worker", "error", err)
		}
		warned = err != nil
		select {
		case <-ctx.Done():
			return
		case <-time.After(time.Second):
		}
	}
}
