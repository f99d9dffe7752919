//go:build !lean

package recommend

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/dataset/served"
	"github.com/ringleader-dev/ringleader/worker/device/devices"
)

// TestServeAndReport runs an experiment on a private data set, in which every user acts once.
func TestServeAndReport(t *testing.T) {
	data, run := untrainedRun(t)
	noError(t, os.Chmod(data, 0o700))
	o := ServeOptions{
		Checkpoint: run, Data: data, AsOf: "end", Listen: "127.0.0.1:0", Queue: 8, Deadline: time.Minute, TowersOnly: true,
		Device: devices.DeviceOptions{Name: "cpu"}, Placement: "device",
		Served: filepath.Join(t.TempDir(), "log"), Experiment: "march", Arms: []string{"a=none", "b=none"},
	}
	meta, err := opener.ReadDataMeta(t.Context(), data)
	noError(t, err)
	const users = 60
	then := time.Now().AddDate(0, 0, -2)
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	visit := func(url string) {
		defer stop()
		for u := range users {
			for _, request := range [][2]string{
				{"v1/recommend", fmt.Sprintf(`"time_ms": %d, "actions": [], "count": 2, "candidates": ["item00001", "item00002"]`, then.UnixMilli())},
				{"v1/actions", fmt.Sprintf(`"actions": [{"item": "item00002", "time_ms": %d, "action": %q, "surface": %q}]`, then.UnixMilli()+1, meta.Types[0], meta.Surfaces[0])},
			} {
				body := fmt.Sprintf(`{"user": "u%d", "request": "r", %s}`, u, request[1])
				answer, err := client.Post(strings.TrimSuffix(url, "/")+"/"+request[0], "application/json", strings.NewReader(body))
				noError(t, err)
				text, _ := io.ReadAll(answer.Body) // an error shows in the status or in the report
				if noError(t, answer.Body.Close()); answer.StatusCode != http.StatusOK {
					t.Fatalf("%s: %s", body, text)
				}
			}
		}
	}
	noError(t, Serve(ctx, opener, o, slog.New(slog.DiscardHandler), visit, io.Discard))
	for _, dir := range []string{served.PagesDir, served.ActionsDir, served.StatusDir} {
		if info, err := os.Stat(filepath.Join(o.Served, dir)); err != nil || info.Mode().Perm() != 0o700 {
			t.Errorf("%s: %v, %v; want it as private as the data set", dir, info, err)
		}
	}
	flags := ExperimentOptions{Served: o.Served, Windows: "chosen=1d:" + meta.Types[0]}
	if _, err := ReportExperiment(t.Context(), opener.Stores, flags); err == nil || !strings.Contains(err.Error(), "no window has closed") {
		t.Errorf("on the first day: %v", err)
	}
	flags.Until = time.Now().AddDate(0, 0, 3).Format(time.DateOnly)
	tooLong := flags
	tooLong.Windows = "chosen=3d:" + meta.Types[0]
	if _, err := ReportExperiment(t.Context(), opener.Stores, tooLong); err == nil || !strings.Contains(err.Error(), "no window has closed") {
		t.Errorf("with a window that ends tomorrow: %v", err)
	}
	report, err := ReportExperiment(t.Context(), opener.Stores, flags)
	noError(t, err)
	a, b := report.Labels[0].Arms[0], report.Labels[0].Arms[1]
	if a.Users+b.Users != users || a.PerUser != 1 || b.PerUser != 1 || b.Rate != .5 || b.Lift.Estimate != 0 {
		t.Errorf("the arms have %+v and %+v", a, b)
	}
}
