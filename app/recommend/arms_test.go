//go:build !lean

package recommend

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"math"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
	"github.com/ringleader-dev/ringleader/recommender/serving/server"
	"github.com/ringleader-dev/ringleader/worker/device/devices"
)

func replaceFile(t *testing.T, path, text string) {
	noError(t, os.WriteFile(path+".new", []byte(text), 0o600))
	noError(t, os.Rename(path+".new", path))
}

func TestBadArmsFiles(t *testing.T) {
	o := ServeOptions{ArmsFile: filepath.Join(t.TempDir(), "arms.yaml")}
	for text, want := range map[string]string{
		"":                                                   "arms is missing",
		"arms: [{name: a}]":                                  "arms[0].ranker is missing",
		"arms: [{ranker: none, rank_by: buy}]":               "arms[0].rank_by buy",
		"arms: [{ranker: none, explore: 5}]":                 "arms[0].explore 5",
		"arms: [{ranker: none, explore: .nan}]":              "arms[0].explore NaN",
		"arms: [{ranker: none, share: 10}]":                  "arms[0].share 10",
		"arms: [{ranker: none, shares: 10}]":                 "field shares not found",
		"arms: [{name: a, ranker: x}, {name: b, ranker: x}]": "experiment is missing",
		"{experiment: e, arms: [{name: a, ranker: x, share: 101}, {name: b, ranker: x}]}": `share "a=101"`,
	} {
		replaceFile(t, o.ArmsFile, text)
		if _, err := o.readArms(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v; want %s", text, err, want)
		}
	}
}

// TestRollout goes from 10 % to half and to the winner alone, while clients keep asking a server
// without a model. Each answer must have the policy of its arm. The report then sums the values.
func TestRollout(t *testing.T) {
	slowtest.Mark(t)
	data, _ := untrainedRun(t)
	meta, err := opener.ReadDataMeta(t.Context(), data)
	noError(t, err)
	o := ServeOptions{
		Data: data, AsOf: "end", Listen: "127.0.0.1:0", Queue: 64, Deadline: time.Minute, Reload: 10 * time.Millisecond,
		Device: devices.DeviceOptions{Name: "cpu"}, Placement: "device",
		Served: filepath.Join(t.TempDir(), "log"), ArmsFile: filepath.Join(t.TempDir(), "arms.yaml"),
	}
	const trial = "{experiment: march, arms: [{name: old, ranker: none}, {name: new, ranker: none, explore: 1, share: %d}]}"
	const users = 200
	replaceFile(t, o.ArmsFile, fmt.Sprintf(trial, 10))
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 8}}
	defer client.CloseIdleConnections()
	thenMS := time.Now().AddDate(0, 0, -2).UnixMilli()
	var requests atomic.Int64
	var url string
	post := func(path, body string) (answer server.Response) {
		requests.Add(1)
		response, err := client.Post(url+path, "application/json", strings.NewReader(body))
		if err != nil {
			t.Error(err)
			return answer
		}
		defer response.Body.Close()
		if err := json.NewDecoder(response.Body).Decode(&answer); err != nil || response.StatusCode != http.StatusOK {
			t.Errorf("%s: %s, %v", body, response.Status, err)
		}
		return answer
	}
	ask := func(u int) (arm string) {
		answer := post("v1/recommend", fmt.Sprintf(`{"user": "u%d", "time_ms": %d, "actions": [], "count": 1, "candidates": ["item00001", "item00002"]}`, u%users, thenMS))
		if len(answer.Items) != 1 || (answer.Items[0].PlacedBy == "") != (answer.Arm == "old") {
			t.Errorf("%+v lacks the policy of its arm", answer)
		}
		return answer.Arm
	}
	// awaitArm waits until enough users have the wanted arm, and returns each user's arm.
	awaitArm := func(wanted string, least int) []string {
		for {
			arms, count := make([]string, users), 0
			for u := range arms {
				if arms[u] = ask(u); arms[u] == wanted {
					count++
				}
			}
			if count >= least || t.Failed() {
				return arms
			}
		}
	}
	sums := map[string]float64{}
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	noError(t, Serve(ctx, opener, o, slog.New(slog.DiscardHandler), func(address string) {
		url = address
		defer stop()
		var load sync.WaitGroup
		var isOver atomic.Bool
		defer load.Wait()
		defer isOver.Store(true)
		for range 4 {
			load.Go(func() {
				for u := 0; !isOver.Load() && !t.Failed(); u++ {
					ask(u)
				}
			})
		}
		few := awaitArm("new", 1)
		replaceFile(t, o.ArmsFile, "arms: [")
		awaitArm("new", 1)
		replaceFile(t, o.ArmsFile, fmt.Sprintf(trial, 50))
		awaitArm("new", users/3)
		for u, arm := range awaitArm("new", users/3) {
			if few[u] == "new" && arm != "new" {
				t.Errorf("u%d has lost the new arm", u)
			}
			value := map[string]float64{"old": 10.25, "new": 20.5}[arm]
			sums[arm] += value
			action := fmt.Sprintf(`{"item": "item00002", "time_ms": %d, "action": %q, "surface": %q, "value": %g}`, thenMS+1, meta.Types[0], meta.Surfaces[0], value)
			post("v1/actions", fmt.Sprintf(`{"user": "u%d", "actions": [%s, %[2]s]}`, u, action))
		}
		replaceFile(t, o.ArmsFile, "arms: [{name: new, ranker: none, explore: 1}]")
		awaitArm("", users)
	}, io.Discard))
	t.Logf("%d requests", requests.Load())

	report, err := ReportExperiment(t.Context(), opener.Stores, ExperimentOptions{Served: o.Served, Windows: "buy=1d:" + meta.Types[0], Until: time.Now().Format(time.DateOnly)})
	noError(t, err)
	old, winner := report.Labels[0].Arms[0].Value, report.Labels[0].Arms[1].Value
	if report.Shares != "old=50,new=50" || old.Sum != sums["old"] || winner.Sum != sums["new"] || math.Abs(winner.Lift.Estimate-1) > 1e-9 {
		t.Errorf("with %s, the arms have %+v and %+v; want the sums %v", report.Shares, old, winner, sums)
	}
	if want := "old: no ranker; new: no ranker, explore 1"; report.Policies != want {
		t.Errorf("the policies are %q; want %q", report.Policies, want)
	}
	var text strings.Builder
	noError(t, report.Print(&text))
	noError(t, report.HTML(&text))
	if strings.Count(text.String(), "value of buy") < 3 || strings.Count(text.String(), "20.5000") != 2 {
		t.Errorf("the reports lack the values:\n%s", &text)
	}
}
