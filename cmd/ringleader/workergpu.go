package main

import (
	"cmp"
	"context"
	"log/slog"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/ringleader-dev/ringleader/worker"
	"github.com/ringleader-dev/ringleader/worker/device"
	"github.com/ringleader-dev/ringleader/worker/device/cuda"
)

const kernelCacheVariable = "CUDA_CACHE_PATH"

// useKernelCache gives NVIDIA's driver a folder for the kernels that it compiles from PTX. Its
// default is in the home directory, which services often cannot write. Call this before the driver
// is loaded, and after the programs' environment is copied: they cannot write the folder.
func (w *workerFlags) useKernelCache(log *slog.Logger) {
	if w.device.Name == "cpu" || w.device.OnlyPrograms || os.Getenv(kernelCacheVariable) != "" {
		return
	}
	if w.supervised && unix.Access(os.Getenv("HOME"), unix.W_OK) == nil {
		return // the default cache outlives a local run's folder
	}
	dir := filepath.Join(cmp.Or(w.cache, w.dir), "kernels")
	err := os.MkdirAll(dir, 0o755)
	if err == nil {
		err = os.Setenv(kernelCacheVariable, dir)
	}
	if err != nil {
		log.Warn("the driver may compile the kernels at every start", "error", err)
	}
}

func logDeclinedProducts(dev device.Device, log *slog.Logger) {
	if count, example := cuda.DeclinedProducts(dev); count > 0 {
		log.Warn("cuBLASLt declined matrix products", "count", count, "latest", example)
	}
}

// runUnlessStuck is worker.Run, but abandons a worker whose GPU does not return from a first use.
// The process must then end.
func runUnlessStuck(ctx context.Context, cfg worker.Config) (isStuck bool, err error) {
	stuck, giveUp := context.WithCancelCause(context.Background())
	defer giveUp(nil)
	cfg.Stuck = func(err *worker.DeviceError) { giveUp(err) }
	// ctx also ends while the process exits, when an abandoned worker must not begin to drain.
	working, drain := context.WithCancel(context.WithoutCancel(ctx))
	detach := context.AfterFunc(ctx, drain)
	defer detach()
	ended := make(chan error, 1)
	go func() { ended <- worker.Run(working, cfg) }()
	select {
	case err := <-ended:
		drain()
		return false, err
	case <-stuck.Done():
		return true, context.Cause(stuck)
	}
}
