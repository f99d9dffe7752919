package gpucheck

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"regexp"
	"syscall"

	"github.com/ringleader-dev/ringleader/cluster/local"
	"github.com/ringleader-dev/ringleader/dataset/synth"
	"github.com/ringleader-dev/ringleader/job/recspec"
	"github.com/ringleader-dev/ringleader/recommender/model"
)

const rankerJob = `what:
  data: data
  task: rank
  steps: 4
  users_per_shard: 4
  ranker: {user: pinnersage, past: 16}
`

const (
	pageSize = 20
	// servingTolerance is the largest difference of two probabilities that rounding explains.
	servingTolerance = 1e-4
)

// rankerData has so many numbers that the ranker projects their ramps.
var rankerData = synth.Options{Users: 40, Requests: 4, Numbers: 20, Categories: 3, Seed: 1}

// checkRanker checks a ranker with each of the towers that job init chooses.
func (c *checker) checkRanker(ctx context.Context) error {
	file, err := c.writeJob("ranker", []byte(rankerJob), rankerData)
	if err != nil {
		return err
	}
	file.Workers = 1
	for _, tower := range []string{recspec.TowerMean, recspec.TowerTransformer} {
		c.runCheck(ctx, "ranker with the "+tower, func() (string, error) {
			return c.checkTower(ctx, file.with("what.ranker.tower="+tower))
		})
	}
	return nil
}

// checkTower compares a ranker's gradient with the CPU's, trains it on a GPU, and serves it there.
func (c *checker) checkTower(ctx context.Context, file jobFile) (string, error) {
	g := c.gpus[0]
	if err := findObstacle(g, "float32"); err != nil {
		return "", err
	}
	found, err := c.compareInChild(ctx, comparison{Job: file, GPU: g.Name})
	if err != nil {
		return "", err
	}
	spec, err := file.load(ctx, c.opener)
	if err != nil {
		return "", err
	}
	trained, err := c.trainJob(ctx, local.Options{Job: spec, Workers: 1})
	if err != nil {
		return "", err
	}
	difference, err := c.compareServers(ctx, trained.Checkpoint, spec.What.Data, g.Name)
	return fmt.Sprintf("%s; after %d steps, its servers' probabilities differ by at most %.1e", found, trained.Steps, difference), err
}

// compareServers returns the largest difference between a page's probabilities on the CPU and on a
// GPU, which computes the input itself or gets it from the CPU. It fails if rounding cannot explain
// the difference.
func (c *checker) compareServers(ctx context.Context, checkpoint, dataURL, gpu string) (largest float64, _ error) {
	page, err := c.writePage(ctx, dataURL)
	if err != nil {
		return 0, err
	}
	want, err := c.servePage(ctx, page, "--ranker", checkpoint, "--data", dataURL, "--device", "cpu")
	if err != nil {
		return 0, fmt.Errorf("serve on the CPU: %w", err)
	}
	for _, placement := range []model.Placement{model.PlaceDevice, model.PlaceMixed} {
		got, err := c.servePage(ctx, page, "--ranker", checkpoint, "--data", dataURL, "--device", gpu, "--placement", string(placement))
		if err != nil {
			return 0, fmt.Errorf("serve on %s with --placement %s: %w", gpu, placement, err)
		}
		for item, score := range want {
			largest = max(largest, math.Abs(got[item]-score))
		}
		if isClose := largest <= servingTolerance; !isClose {
			return 0, fmt.Errorf("with --placement %s, the server's probabilities differ from the CPU's by %.1e; expected at most %.0e",
				placement, largest, servingTolerance)
		}
	}
	return largest, nil
}

// writePage returns a request for the first user of a data set, with its first items.
func (c *checker) writePage(ctx context.Context, dataURL string) (_ []byte, err error) {
	data, closeData, err := c.opener.OpenData(ctx, dataURL)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, closeData()) }()
	if err := data.LoadAll(ctx); err != nil {
		return nil, err
	}
	items := make([]string, pageSize)
	for i := range items {
		items[i], _, _ = data.Item(i)
	}
	return json.Marshal(map[string]any{
		"user": data.User(0).ID, "surface": data.Meta().Ranking.Surfaces[0], "candidates": items,
		"features": rankerData.DrawFeatures(pageSize),
	})
}

var serverURL = regexp.MustCompile(`http://\S+/`)

// servePage starts a server on the loopback, and returns its scores for a page by item.
func (c *checker) servePage(ctx context.Context, page []byte, flags ...string) (_ map[string]float64, err error) {
	args := append([]string{"serve", "--listen", "127.0.0.1:0", "--drain", "0s", "--deadline", "1m"}, flags...)
	cmd, err := newCommand(ctx, c.opener, args...)
	if err != nil {
		return nil, err
	}
	var messages bytes.Buffer
	cmd.Stderr = &messages
	out, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	defer func() {
		_ = cmd.Process.Signal(syscall.SIGTERM) // it may have ended
		if ended := cmd.Wait(); ended != nil {
			err = fmt.Errorf("%w: %s", ended, findLastLine(messages.Bytes()))
		}
	}()
	line, err := bufio.NewReader(out).ReadString('\n')
	if err != nil {
		return nil, err
	}
	return requestScores(ctx, serverURL.FindString(line), page)
}

func requestScores(ctx context.Context, url string, page []byte) (map[string]float64, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, url+"v1/recommend", bytes.NewReader(page))
	if err != nil {
		return nil, err
	}
	request.Close = true
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		return nil, err
	}
	var answer struct {
		Items []struct {
			Item  string
			Score float64
		}
	}
	if json.Unmarshal(text, &answer) != nil || len(answer.Items) != pageSize {
		return nil, fmt.Errorf("the answer is %.300s; expected %d items", text, pageSize)
	}
	scores := map[string]float64{}
	for _, x := range answer.Items {
		scores[x.Item] = x.Score
	}
	return scores, nil
}
