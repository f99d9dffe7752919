package e2e

import (
	"encoding/json"
	"io"
	"math"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/impressions"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
	"github.com/ringleader-dev/ringleader/proto/servingpb"
	"github.com/ringleader-dev/ringleader/recommender/evaluation/ranking"
	"github.com/ringleader-dev/ringleader/recommender/ranker"
	"github.com/ringleader-dev/ringleader/worker/device/cpu"
)

// TestServedRanker trains both models of the paper: embeddings, and a ranker that reads them. The
// server ranks the items of a request as the evaluation does, over HTTP and gRPC, and switches to a
// newer ranker.
func TestServedRanker(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	rankingJob, plain := writeRankingJob(t, 30, "transformer")
	text := readFile(t, rankingJob)
	embeddingJob := filepath.Join(filepath.Dir(rankingJob), "embeddings.yaml")
	noError(t, os.WriteFile(embeddingJob, []byte("name: embeddings\nwhat: {data: data, shards: 12, users_per_shard: 2, steps: 15, model: {preset: tiny}}\n"), 0o644))
	embeddings, _ := runLocal(t, embeddingJob, "--workers", "1")
	data := filepath.Join(filepath.Dir(rankingJob), "with-vectors")
	added := mustRun(t, "data", "add-vectors", plain, "--checkpoint", embeddings, "--name", "pinnerformer", "--out", data, "--json")
	if want := mustRun(t, "data", "describe", data, "--json"); added != want {
		t.Errorf("data add-vectors has printed %s; want %s", added, want)
	}
	text = strings.NewReplacer("data: data", "data: with-vectors", "user: pinnersage", "user: pinnerformer").Replace(text)
	noError(t, os.WriteFile(rankingJob, []byte(text), 0o644))
	run, _ := runLocal(t, rankingJob, "--workers", "1")

	steps, err := filepath.Glob(filepath.Join(run, "store", "step-*"))
	if err != nil || len(steps) != 2 {
		t.Fatalf("checkpoints %v, %v; want those of steps 15 and 30", steps, err)
	}
	store := t.TempDir()
	noError(t, os.CopyFS(filepath.Join(store, filepath.Base(steps[0])), os.DirFS(steps[0])))
	request, want := lastEvaluated(t, data, steps[1])
	asOf := time.UnixMilli(request.TimeMS - 1).UTC().Format("2006-01-02T15:04:05.000Z07:00")
	url := startServer(t, "--checkpoint", embeddings, "--ranker", store+"/step-last", "--data", data, "--as-of", asOf, "--towers-only", "--reload", "20ms", "--deadline", "1m")
	body, err := json.Marshal(request.body)
	noError(t, err)
	first := rankPage(t, url, string(body))
	if first.Step != 15 || len(first.Items) != len(want) {
		t.Errorf("%+v: want %d items, ranked by step 15", first, len(want))
	}
	noError(t, os.CopyFS(filepath.Join(store, "copy"), os.DirFS(steps[1])))
	noError(t, os.Rename(filepath.Join(store, "copy"), filepath.Join(store, filepath.Base(steps[1]))))
	answer := first
	for deadline := time.Now().Add(limit); answer.Step != 30 && time.Now().Before(deadline); {
		answer = rankPage(t, url, string(body))
	}
	for _, i := range answer.Items {
		if math.Abs(i.Labels["click"]-want[i.Item]) > 1e-5 || i.Score != i.Labels["click"] {
			t.Errorf("item %s: score %v, click %v; evaluate has %v", i.Item, i.Score, i.Labels["click"], want[i.Item])
		}
	}

	// A new user has no embedding of the day before.
	if r := rankPage(t, url, `{"actions": [{"item": "`+request.body.Candidates[0]+`", "action": "buy", "surface": "home"}], "surface": "home"}`); len(r.Items) != 10 {
		t.Errorf("new user: %+v, want 10 items", r)
	}

	c, err := grpc.NewClient(strings.Trim(strings.TrimPrefix(url, "http:"), "/"), grpc.WithTransportCredentials(insecure.NewCredentials()))
	noError(t, err)
	defer c.Close()
	call := &servingpb.RecommendRequest{User: request.body.User, Surface: request.body.Surface, Candidates: &servingpb.ItemList{Items: request.body.Candidates}}
	response, err := servingpb.NewRecommendServiceClient(c).Recommend(t.Context(), call)
	noError(t, err)
	if len(response.Items) != len(answer.Items) || response.Items[0].Item != answer.Items[0].Item || response.RankerStep != 30 {
		t.Errorf("over gRPC: %v; over HTTP %+v", response, answer)
	}
}

type rankedPage struct {
	Items []struct {
		Item   string             `json:"item"`
		Score  float64            `json:"score"`
		Labels map[string]float64 `json:"labels"`
	} `json:"items"`
	Step int64 `json:"ranker_step"`
}

func rankPage(t *testing.T, url, body string) (r rankedPage) {
	t.Helper()
	answer, err := http.Post(url+"v1/recommend", "application/json", strings.NewReader(body))
	noError(t, err)
	defer answer.Body.Close()
	raw, err := io.ReadAll(answer.Body)
	noError(t, err)
	if answer.StatusCode != http.StatusOK {
		t.Fatalf("%s: %s, %s", body, answer.Status, raw)
	}
	noError(t, json.Unmarshal(raw, &r))
	return r
}

// evaluatedRequest is a request of the evaluation. It has only the items that were shown in the
// place of the first item.
type evaluatedRequest struct {
	TimeMS int64
	body   struct {
		User       string   `json:"user"`
		Surface    string   `json:"surface"`
		Candidates []string `json:"candidates"`
	}
}

// lastEvaluated returns the last request of the evaluation, and the probabilities of a click by a
// checkpoint's ranker.
func lastEvaluated(t *testing.T, data, checkpoint string) (q evaluatedRequest, clicks map[string]float64) {
	t.Helper()
	d := openData(t, data)
	c, err := open.Stores{}.LoadCheckpointWithJob(t.Context(), checkpoint, io.Discard)
	noError(t, err)
	log, err := impressions.Open(t.Context(), d)
	noError(t, err)
	defer func() { noError(t, log.Close()) }()
	shown, err := ranking.Load(t.Context(), log, ranking.Selection{})
	noError(t, err)
	trained, err := shown.OpenRanker(t.Context(), ranker.Trained{What: c.Job.What})
	noError(t, err)
	dev, err := cpu.Open(cpu.Options{})
	noError(t, err)
	defer func() { noError(t, dev.Close()) }()
	scores, err := shown.Score(t.Context(), trained, c.State.Params, dev, ranking.Hourly)
	noError(t, err)
	g, err := log.LoadRequests(t.Context(), dataset.UserRange{To: d.Meta().Users}, shown.Meta.CutMS, shown.Meta.UntilMS)
	noError(t, err)
	r, clicks := g.Requests[len(g.Requests)-1], map[string]float64{}
	items := r.AppendItems(nil)
	logits := scores.Logits[len(scores.Logits)-len(items)*len(shown.Meta.Labels):]
	q.TimeMS, q.body.User, q.body.Surface = r.TimeMS(), d.User(int(r.User)).ID, r.Surface(0)
	for i, item := range items {
		id, _, _ := d.Item(int(item))
		if r.Surface(i) == q.body.Surface && clicks[id] == 0 {
			q.body.Candidates = append(q.body.Candidates, id)
			clicks[id] = 1 / (1 + math.Exp(-float64(logits[i*len(shown.Meta.Labels)])))
		}
	}
	if q.TimeMS < shown.Meta.CutMS {
		t.Fatalf("the last request is of %d, before the evaluation", q.TimeMS)
	}
	return q, clicks
}
