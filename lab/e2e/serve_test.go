package e2e

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

// recommendations is the answer of ringleader serve.
type recommendations struct {
	status int
	Items  []struct {
		Item  string  `json:"item"`
		Score float64 `json:"score"`
	} `json:"items"`
	Step  int64  `json:"step"`
	Error string `json:"error"`
}

var serverURL = regexp.MustCompile(`http://\S+/`)

// startServer starts ringleader serve on a free port, and returns its URL. The server ends with the
// test, and must end in order.
func startServer(t *testing.T, args ...string) (url string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	cmd := exec.CommandContext(ctx, program, append([]string{"serve", "--listen", "127.0.0.1:0"}, args...)...)
	var errs bytes.Buffer
	cmd.Stderr = &errs
	out, err := cmd.StdoutPipe()
	noError(t, err)
	noError(t, cmd.Start())
	t.Cleanup(func() {
		defer cancel()
		http.DefaultClient.CloseIdleConnections()
		noError(t, cmd.Process.Signal(syscall.SIGTERM))
		if err := cmd.Wait(); err != nil {
			t.Errorf("ringleader serve: %v\n%s", err, errs.String())
		}
	})
	line, err := bufio.NewReader(out).ReadString('\n')
	if url = serverURL.FindString(line); err != nil || url == "" {
		t.Fatalf("ringleader serve printed %q, %v", line, err)
	}
	return url
}

// recommend sends a request to ringleader serve.
func recommend(url, body string) (r recommendations, err error) {
	answer, err := http.Post(url+"v1/recommend", "application/json", bytes.NewBufferString(body))
	if err != nil {
		return r, err
	}
	defer answer.Body.Close()
	r.status = answer.StatusCode
	return r, json.NewDecoder(answer.Body).Decode(&r)
}

// TestServedRanking computes Recall@10 from the answers of the server for all held-out users. The
// figures are those of ringleader evaluate. Both use the towers alone, because evaluate chooses the
// terms of the score anew for each group of users.
func TestServedRanking(t *testing.T) {
	t.Parallel()
	run, _ := runLocal(t, writeJob(t, 30))
	data := dataURL(t, run)
	var want struct {
		Recall  float64 `json:"recall_at_10"`
		Users   int     `json:"users"`
		NewOnly struct {
			Recall float64 `json:"recall_at_10"`
			Users  int     `json:"users"`
		} `json:"new_only"`
	}
	noError(t, json.Unmarshal([]byte(mustRun(t, "evaluate", "--towers-only", "--checkpoint", run, "--data", data, "--json", "-")), &want))
	url := startServer(t, "--checkpoint", run, "--data", data, "--as-of", "cut", "--towers-only")
	d := openData(t, data)
	var all, fresh []float64
	for u := range d.Meta().HeldoutUsers {
		q, meta := d.User(u), d.Meta()
		if !meta.CanEvaluate(&q) {
			continue
		}
		from, end := meta.EvalRange(&q)
		var targets, newTargets []string
		for i := from; i < end; i++ {
			if !meta.Positive[q.Action[i]] {
				continue
			}
			id, _, _ := d.Item(int(q.Item[i]))
			if targets = append(targets, id); !slices.Contains(q.Item[:from], q.Item[i]) {
				newTargets = append(newTargets, id)
			}
		}
		all = append(all, servedRecall(t, url, q.ID, false, targets))
		if len(newTargets) > 0 {
			fresh = append(fresh, servedRecall(t, url, q.ID, true, newTargets))
		}
	}
	if len(all) != want.Users || math.Abs(mean(all)-want.Recall) > 1e-6 || want.Recall == 0 {
		t.Errorf("Recall@10 %v of %d users; evaluate says %+v", mean(all), len(all), want)
	}
	if len(fresh) != want.NewOnly.Users || math.Abs(mean(fresh)-want.NewOnly.Recall) > 1e-6 {
		t.Errorf("Recall@10 for new items %v of %d users; evaluate says %+v", mean(fresh), len(fresh), want)
	}
}

func openData(t *testing.T, dir string) *dataset.Dataset {
	t.Helper()
	d, err := dataset.OpenAll(t.Context(), dataset.Dir(dir), t.TempDir())
	noError(t, err)
	t.Cleanup(func() { noError(t, d.Close()) })
	return d
}

// servedRecall returns the fraction of the targets among the items that the server recommends.
func servedRecall(t *testing.T, url, user string, skipSeen bool, targets []string) float64 {
	t.Helper()
	r, err := recommend(url, fmt.Sprintf(`{"user": %q, "skip_seen": %t}`, user, skipSeen))
	if err != nil || r.status != http.StatusOK || len(r.Items) != 10 {
		t.Fatalf("user %s: %+v, %v", user, r, err)
	}
	found := 0
	for _, item := range r.Items {
		for _, target := range targets {
			if target == item.Item {
				found++
			}
		}
	}
	return float64(found) / float64(len(targets))
}

func mean(x []float64) float64 {
	sum := 0.0
	for _, v := range x {
		sum += v
	}
	return sum / float64(len(x))
}

// TestReloadUnderLoad adds a checkpoint to a run while clients send requests. All requests are
// answered, first by the old model, then by the new one.
func TestReloadUnderLoad(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	run, _ := runLocal(t, writeJob(t, 30))
	data, store := dataURL(t, run), t.TempDir()
	steps, err := filepath.Glob(filepath.Join(run, "store", "step-*"))
	if err != nil || len(steps) != 2 {
		t.Fatalf("checkpoints %v, %v; want those of steps 15 and 30", steps, err)
	}
	noError(t, os.CopyFS(filepath.Join(store, filepath.Base(steps[0])), os.DirFS(steps[0])))
	url := startServer(t, "--checkpoint", store+"/step-last", "--data", data, "--reload", "20ms", "--deadline", "1m")
	var old, current atomic.Int64
	var clients sync.WaitGroup
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	started := make(chan struct{})
	start := sync.OnceFunc(func() { close(started) })
	for c := range 8 {
		clients.Go(func() {
			for ctx.Err() == nil && current.Load() < 200 {
				r, err := recommend(url, fmt.Sprintf(`{"user": "user%06d"}`, c))
				switch {
				case err != nil || r.status != http.StatusOK:
					t.Errorf("lost request: %+v, %v", r, err)
					start()
					return
				case r.Step == 15:
					old.Add(1)
				case r.Step == 30:
					current.Add(1)
				}
				start()
			}
		})
	}
	<-started
	noError(t, os.CopyFS(filepath.Join(store, "copy"), os.DirFS(steps[1])))
	noError(t, os.Rename(filepath.Join(store, "copy"), filepath.Join(store, filepath.Base(steps[1]))))
	clients.Wait()
	if old.Load() == 0 || current.Load() < 200 {
		t.Errorf("%d answers of the old model, %d of the new one", old.Load(), current.Load())
	}
}

// TestServerOverload sends more requests at once than the queue holds, until one is refused. All
// others are answered.
func TestServerOverload(t *testing.T) {
	t.Parallel()
	run, _ := runLocal(t, writeJob(t, 15))
	url := startServer(t, "--checkpoint", run, "--data", dataURL(t, run), "--queue", "1", "--lanes", "1", "--deadline", "1m")
	var answered, refused atomic.Int64
	for deadline := time.Now().Add(limit / 2); refused.Load() == 0 || answered.Load() == 0; {
		if time.Now().After(deadline) {
			t.Fatalf("%d requests answered, %d refused", answered.Load(), refused.Load())
		}
		var burst sync.WaitGroup
		for range 32 {
			burst.Go(func() {
				switch r, err := recommend(url, `{"user": "user000001", "count": 100}`); {
				case err != nil:
					t.Error(err)
				case r.status == http.StatusOK:
					answered.Add(1)
				case r.status == http.StatusTooManyRequests:
					refused.Add(1)
				default:
					t.Errorf("%+v", r)
				}
			})
		}
		burst.Wait()
	}
}

// TestServerPage opens the page of the server in Chromium.
func TestServerPage(t *testing.T) {
	slowtest.Mark(t)
	browser := findBrowser(t)
	run, _ := runLocal(t, writeJob(t, 15))
	url := startServer(t, "--checkpoint", run, "--data", dataURL(t, run), "--explore", "0.3")
	for _, choice := range []string{"", "?user=user000001&add=item000003&new=1&find=item&pins=item000005=2,gone=3", "?user=unknown"} {
		answer, err := http.Get(url + choice)
		noError(t, err)
		page, err := io.ReadAll(answer.Body)
		noError(t, err)
		noError(t, answer.Body.Close())
		for _, problem := range inspectPage(t, browser, string(page)) {
			t.Errorf("page %q: %s", choice, problem)
		}
	}
}

// TestServerForOtherMachines checks that a server of which other machines could read what users did
// does not start.
func TestServerForOtherMachines(t *testing.T) {
	t.Parallel()
	_, stderr, err := runProgram(t, "serve", "--checkpoint", "run", "--data", "data", "--listen", "0.0.0.0:0")
	if exitCode(err) != 2 || !containsAll(stderr, []string{"--listen 0.0.0.0:0", "--tls-cert", "--password-file"}) {
		t.Errorf("%v, %s", err, stderr)
	}
}
