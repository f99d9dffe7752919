package bench

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"text/tabwriter"
	"time"

	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/recommender/serving/server"
)

// ServeOptions describe the load for a server that recommends items.
type ServeOptions struct {
	URL  string // of ringleader serve, or of another server with the same requests
	Data string // data set with the users
	// number of items that each request asks to rank; 0: the server finds the items
	Candidates int
	Rates      []int // requests a second; 0: each client sends the next request after an answer
	Clients    int   // largest number of requests at the same time
	Time       time.Duration
	Opener     open.Opener
}

// ServeReport has the answers of a server by load.
type ServeReport struct {
	Loads []Load `json:"loads"`
}

// Load describes the answers to a load. The time of a request begins when the load schedules the
// request, so that a slow server cannot delay the next measurement.
type Load struct {
	// scheduled requests a second; 0: as many as the clients can send
	Rate     int     `json:"rate"`
	Answered int     `json:"answered"`
	Refused  int     `json:"refused"` // status 429
	Failed   int     `json:"failed"`
	Failure  string  `json:"failure,omitempty"` // status and text of the first failure
	PerS     float64 `json:"answered_per_s"`
	P50      float64 `json:"p50_ms"`
	P90      float64 `json:"p90_ms"`
	P99      float64 `json:"p99_ms"`
}

// Print writes the report as a table.
func (r *ServeReport) Print(to io.Writer) error {
	t := tabwriter.NewWriter(to, 0, 0, 2, ' ', 0)
	fmt.Fprintln(t, "requests/s\tanswers/s\tp50 ms\tp90 ms\tp99 ms\trefused\tfailed")
	for _, l := range r.Loads {
		rate := fmt.Sprint(l.Rate)
		if l.Rate == 0 {
			rate = "most"
		}
		fmt.Fprintf(t, "%s\t%.0f\t%.1f\t%.1f\t%.1f\t%d\t%d\n", rate, l.PerS, l.P50, l.P90, l.P99, l.Refused, l.Failed)
	}
	for _, l := range r.Loads {
		if l.Failure != "" {
			fmt.Fprintf(t, "first failure: %s\n", l.Failure)
			break
		}
	}
	return t.Flush()
}

// MeasureServer sends requests for the users of a data set to a running server.
func MeasureServer(ctx context.Context, o ServeOptions) (*ServeReport, error) {
	if o.Clients < 1 || o.Clients > 1<<12 || o.Time <= 0 {
		return nil, exitcode.With(exitcode.Usage,
			fmt.Errorf("--clients %d, --time %v: allowed: 1 to %d, and a positive time", o.Clients, o.Time, 1<<12))
	}
	for _, rate := range o.Rates {
		if err := checkRange("--rate", rate, 0, 1e6); err != nil {
			return nil, exitcode.With(exitcode.Usage, err)
		}
	}
	bodies, err := o.writeUserRequests(ctx)
	if err != nil {
		return nil, err
	}
	r := &ServeReport{}
	for _, rate := range o.Rates {
		l, err := sendLoad(ctx, o.URL, bodies, rate, o.Clients, o.Time)
		if err != nil {
			return nil, err
		}
		r.Loads = append(r.Loads, *l)
	}
	return r, nil
}

// writeUserRequests returns the body of a request for each user of the data set.
func (o *ServeOptions) writeUserRequests(ctx context.Context) (bodies [][]byte, err error) {
	data, closeData, err := o.Opener.OpenAllData(ctx, o.Data)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, closeData()) }()
	m := data.Meta()
	if o.Candidates != 0 {
		if err := checkCandidates(o.Candidates, &m); err != nil {
			return nil, err
		}
	}
	for u := range data.Users() {
		// A server with a served log wants the count, also if all candidates are shown.
		r := server.Request{User: data.User(u).ID, Candidates: listItems(data, u, o.Candidates), Count: o.Candidates}
		if m.Ranking != nil {
			r.Surface = m.Ranking.Surfaces[u%len(m.Ranking.Surfaces)]
		}
		body, err := json.Marshal(&r)
		if err != nil {
			return nil, err
		}
		bodies = append(bodies, body)
	}
	return bodies, nil
}

func checkCandidates(n int, m *dataset.Meta) error {
	return exitcode.With(exitcode.Usage, checkRange("--candidates", n, 1, min(m.Items, server.MaxCount)))
}

// listItems returns the ids of n items from a first one, or nil for n = 0.
func listItems(data *dataset.Dataset, first, n int) (ids []string) {
	for i := range n {
		id, _, _ := data.Item((first + i) % data.Meta().Items)
		ids = append(ids, id)
	}
	return ids
}

// sendLoad sends requests with these bodies in turn at a rate, and waits for all answers.
func sendLoad(
	ctx context.Context, url string, bodies [][]byte, rate, clientCount int, length time.Duration,
) (*Load, error) {
	transport := &http.Transport{MaxIdleConnsPerHost: clientCount}
	defer transport.CloseIdleConnections()
	client := &http.Client{Transport: transport, Timeout: time.Minute}
	l := &Load{Rate: rate}
	var times []float64
	var mu sync.Mutex
	var next atomic.Int64
	var clients sync.WaitGroup
	began := time.Now()
	for range clientCount {
		clients.Go(func() {
			for ctx.Err() == nil {
				k := int(next.Add(1)) - 1
				due := time.Now()
				if rate > 0 {
					due = began.Add(time.Duration(k) * time.Second / time.Duration(rate))
				}
				if due.Sub(began) >= length {
					return
				}
				select {
				case <-time.After(time.Until(due)):
				case <-ctx.Done():
					return
				}
				status, text := sendRequest(ctx, client, url, bodies[k%len(bodies)])
				taken := time.Since(due)
				mu.Lock()
				switch status {
				case http.StatusOK:
					l.Answered++
					times = append(times, 1000*taken.Seconds())
				case http.StatusTooManyRequests:
					l.Refused++
				default:
					if l.Failed++; l.Failed == 1 {
						l.Failure = text
					}
				}
				mu.Unlock()
			}
		})
	}
	clients.Wait()
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	if l.Answered == 0 {
		return nil, fmt.Errorf("%s: no request was answered; %d were refused, %d failed: %s",
			url, l.Refused, l.Failed, l.Failure)
	}
	l.PerS = float64(l.Answered) / time.Since(began).Seconds()
	slices.Sort(times)
	l.P50, l.P90, l.P99 = percentile(times, 50), percentile(times, 90), percentile(times, 99)
	return l, nil
}

// sendRequest returns the status of the answer, and describes a failure. The status is 0 without an
// answer.
func sendRequest(ctx context.Context, client *http.Client, url string, body []byte) (status int, failure string) {
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, strings.TrimSuffix(url, "/")+"/v1/recommend",
		bytes.NewReader(body))
	if err != nil {
		return 0, err.Error()
	}
	r.Header.Set("Content-Type", "application/json")
	answer, err := client.Do(r)
	if err != nil {
		return 0, err.Error()
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	if err != nil {
		return 0, err.Error()
	}
	if answer.StatusCode == http.StatusOK {
		return http.StatusOK, ""
	}
	return answer.StatusCode, fmt.Sprintf("status %d, %.300s", answer.StatusCode, bytes.TrimSpace(text))
}

// percentile returns the smallest element that at least p percent of a sorted list do not exceed.
func percentile(sorted []float64, p int) float64 {
	return sorted[max(0, int(math.Ceil(float64(p)*float64(len(sorted))/100))-1)]
}
