package gateway

import (
	"fmt"
	"html"
	"math"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/app/gateway/api"
)

// submitSweep submits the sweep "tune" over the seeds 1 to n, as a script would. Even seeds are in
// the queue "ads".
func (s *site) submitSweep(n int) {
	s.want(http.StatusOK, "PUT", "/v1/queues/ads", `{}`)
	for seed := 1; seed <= n; seed++ {
		body := fmt.Sprintf(`{"job": {"name": "Bert", "what": {"data": "/data", "steps": 9, "seed": %d}, "how": {"store": "/s/{key}", "queue": %q}}}`,
			seed, []string{"ads", ""}[seed%2])
		s.want(http.StatusCreated, "POST", "/v1/jobs", body, "Idempotency-Key", fmt.Sprint("tune:seed=", seed))
	}
}

// findLink returns the target of the first link of a page that has this text or attribute.
func findLink(t *testing.T, page, text string) string {
	t.Helper()
	m := regexp.MustCompile(`href="([^"]*)"[^<]*` + regexp.QuoteMeta(text)).FindStringSubmatch(page)
	if m == nil {
		t.Fatalf("no link %q in:\n%s", text, page)
	}
	return html.UnescapeString(m[1])
}

// listSeeds returns the seeds in the keys that a page shows.
func listSeeds(page string) string {
	var seeds []string
	for _, m := range regexp.MustCompile(`>tune:seed=(\d+)<`).FindAllStringSubmatch(page, -1) {
		seeds = append(seeds, m[1])
	}
	return strings.Join(seeds, " ")
}

// TestSearchJobs finds jobs that newer ones have pushed off the first page.
func TestSearchJobs(t *testing.T) {
	s := newSite(t, nil)
	s.submitSweep(4)
	s.want(http.StatusCreated, "POST", "/v1/jobs", newJob("x", "/x"), "Idempotency-Key", "tune-2:seed=9")
	s.want(http.StatusCreated, "POST", "/v1/jobs", newJob("y", "/y"), "Idempotency-Key", "tune")
	third := s.want(http.StatusOK, "GET", "/v1/jobs/tune:seed=3", "")["id"].(string)
	for query, want := range map[string]string{
		"sweep=tune": "4 3 2 1", "search=bERT+ADS": "4 2", "search=seed%3D1": "1", "queue=ads&name=Bert": "4 2", "search=" + third: "3",
		"name=Ber": "", "search=bert+x": "", "sweep=tune&state=failed": "",
	} {
		var seeds []string
		for after := ""; ; {
			page := s.want(http.StatusOK, "GET", "/v1/jobs?limit=1&"+query+"&after="+after, "")
			for _, j := range page["jobs"].([]any) {
				seeds = append(seeds, strings.TrimPrefix(j.(map[string]any)["key"].(string), "tune:seed="))
			}
			if after, _ = page["next"].(string); after == "" {
				break
			}
		}
		if got := strings.Join(seeds, " "); got != want {
			t.Errorf("%s: seeds %q, want %q", query, got, want)
		}
	}
	if j := s.want(http.StatusOK, "GET", "/v1/jobs?limit=1&sweep=tune", "")["jobs"].([]any)[0].(map[string]any); j["queue"] != "ads" || j["sweep"] != "tune" {
		t.Errorf("job %v", j)
	}
	_, page := s.send("GET", "/jobs?search=ads&limit=1", "")
	if _, older := s.send("GET", findLink(t, page, "Older jobs"), ""); listSeeds(page) != "4" || listSeeds(older) != "2" {
		t.Errorf("the pages have the seeds %q and %q, want 4 and 2", listSeeds(page), listSeeds(older))
	}
	s.want(http.StatusBadRequest, "GET", "/v1/jobs?search=%ff", "")
}

// TestCompareSweep goes from the list of jobs to the table of a sweep, and sorts it.
func TestCompareSweep(t *testing.T) {
	s := newSite(t, nil)
	s.submitSweep(11)
	s.want(http.StatusCreated, "POST", "/v1/jobs", newJob("other", "/other"))
	_, page := s.send("GET", "/jobs", "")
	for _, click := range []struct{ link, want string }{
		{"compare sweep", "1 2 3 4 5 6 7 8 9 10 11"},
		{"Sort by how.queue", "2 4 6 8 10 1 3 5 7 9 11"},
		{"Sort by what.seed", "1 2 3 4 5 6 7 8 9 10 11"},
		{"Sort by what.seed", "11 10 9 8 7 6 5 4 3 2 1"},
	} {
		if _, page = s.send("GET", findLink(t, page, click.link), ""); listSeeds(page) != click.want {
			t.Fatalf("after %q: seeds %q, want %q:\n%s", click.link, listSeeds(page), click.want, page)
		}
	}
	if strings.Contains(page, "how.store") || strings.Contains(page, "other") {
		t.Errorf("the table shows stores, or a job that is not of the sweep:\n%s", page)
	}
}

// TestBestJobComesFirst: jobs without a number come last in each order.
func TestBestJobComesFirst(t *testing.T) {
	scored := func(id string, loss float64, scores ...float64) api.Job {
		j := api.Job{ID: id, Progress: &api.Progress{Loss: loss}}
		for _, x := range scores {
			j.Checkpoints = append(j.Checkpoints, api.Checkpoint{Score: &x})
		}
		return j
	}
	jobs := []api.Job{{ID: "queued"}, scored("nan", math.NaN(), math.NaN()), scored("a", 10, -3, -2), scored("b", 9, -1, -5), scored("c", 0.5)}
	for sort, want := range map[string]string{"": "b a queued nan c", "score": "a b queued nan c", "loss": "c b a queued nan", "-loss": "a b c queued nan"} {
		var ids []string
		for _, row := range newJobTable(jobs, url.Values{"sort": {sort}}).Rows {
			ids = append(ids, row.ID)
		}
		if got := strings.Join(ids, " "); got != want {
			t.Errorf("sort=%s: %s, want %s", sort, got, want)
		}
	}
}

// TestIgnoredParameters: a warning names each, and a caller can ask for an error.
func TestIgnoredParameters(t *testing.T) {
	s := newSite(t, nil)
	for path, want := range map[string]string{
		"/v1/jobs?status=failed":     `parameter "status" is unknown; want state, owner, `,
		"/v1/jobs?owner=a&owner=b":   `parameter "owner" is repeated`,
		"/v1/jobs?state=failed;x=1":  "cannot be read",
		"/v1/jobs?%0d%0a%c3%a4=1":    `"\r\n\u00e4" is unknown`,
		"/v1/workers?state=idle":     "want no parameters",
		"/v1/queues?name=ads":        "want no parameters",
		"/v1/coordinators?_=1234567": "want no parameters",
	} {
		if got := fmt.Sprint(s.want(http.StatusOK, "GET", path, "")["warnings"]); !strings.Contains(got, want) {
			t.Errorf("%s: warnings %s, want %s", path, got, want)
		}
		if got := fmt.Sprint(s.want(http.StatusBadRequest, "GET", path, "", "Prefer", "wait=1, handling=strict")["detail"]); !strings.Contains(got, want) {
			t.Errorf("%s: error %s, want %s", path, got, want)
		}
	}
	if list := s.want(http.StatusOK, "GET", "/v1/jobs?state=failed&state=queued&search=x", "", "Prefer", "handling=strict"); list["warnings"] != nil {
		t.Errorf("warnings %v", list["warnings"])
	}
	if _, page := s.send("GET", "/jobs?status=failed", ""); !strings.Contains(page, "is unknown") {
		t.Errorf("the page has no warning:\n%s", page)
	}
	r, err := http.NewRequestWithContext(t.Context(), "POST", s.url+"/v1/jobs?key=k", strings.NewReader(newJob("x", "/x")))
	noError(t, err)
	r.Header.Set("Authorization", "Bearer "+s.token)
	w, err := http.DefaultClient.Do(r)
	noError(t, err)
	noError(t, w.Body.Close())
	if got, want := w.Header.Values("Ringleader-Warning"), `ignored: parameter "key" is unknown; want no parameters`; !slices.Equal(got, []string{want}) {
		t.Errorf("warnings %q, want %q", got, want)
	}
}
