package gateway

import (
	"fmt"
	"math"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/app/gateway/api"
	"github.com/ringleader-dev/ringleader/internal/identity"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

func farFuture() time.Time { return time.Now().Add(time.Hour) }

// TestTextStaysText: what users write appears in pages as text.
func TestTextStaysText(t *testing.T) {
	s := newSite(t, nil)
	const name = `<script>alert(1)</script>`
	id := fmt.Sprint(s.want(http.StatusCreated, "POST", "/v1/jobs", newJob(name, `/<img src=x onerror=alert(2)>`))["id"])
	for _, path := range []string{"/jobs", "/jobs/" + id, "/compare?job=" + id, "/jobs?owner=" + url.QueryEscape(name)} {
		status, page := s.send("GET", path, "")
		if status != http.StatusOK || strings.Contains(page, name) || strings.Contains(page, "<img") || !strings.Contains(page, "&lt;script&gt;") {
			t.Errorf("%s: status %d:\n%s", path, status, page)
		}
		if strings.Contains(page, "http://") || strings.Contains(page, "https://") {
			t.Errorf("%s names another host:\n%s", path, page)
		}
	}
}

// TestSignIn: the form accepts a token, sets a cookie, and leads to the page that was asked for.
func TestSignIn(t *testing.T) {
	s := newSite(t, forTokens)
	jar, err := cookiejar.New(nil)
	noError(t, err)
	browser := http.Client{Jar: jar}
	defer browser.CloseIdleConnections()
	send := func(token, next string) (*http.Response, error) {
		return browser.PostForm(s.url+"/login", url.Values{"token": {token}, "next": {next}})
	}
	w, err := send("wrong", "/workers")
	noError(t, err)
	noError(t, w.Body.Close())
	if w.StatusCode != http.StatusUnauthorized || len(w.Cookies()) > 0 {
		t.Errorf("a wrong token: status %d, cookies %v", w.StatusCode, w.Cookies())
	}
	w, err = send(s.newToken(identity.Viewer, "ann"), "/workers")
	noError(t, err)
	noError(t, w.Body.Close())
	if w.StatusCode != http.StatusOK || w.Request.URL.Path != "/workers" {
		t.Errorf("a good token leads to %s with status %d", w.Request.URL, w.StatusCode)
	}
	for next, want := range map[string]string{"/jobs?state=failed": "/jobs?state=failed", "//evil.example/": "/", "https://evil.example/x": "/x", `/\evil.example`: "/jobs", "": "/jobs"} {
		if got := localPath(next); got != want {
			t.Errorf("localPath(%q) = %q, want %q", next, got, want)
		}
	}
}

// TestThinCurveKeepsPeaks compares a thinned curve with the whole one.
func TestThinCurveKeepsPeaks(t *testing.T) {
	c := api.Curve{Name: "loss"}
	for i := range 100_000 {
		c.Steps, c.Values = append(c.Steps, int64(i)), append(c.Values, math.Sin(float64(i)/1e4))
	}
	c.Values[54_321], c.Values[12_345] = 9, -9
	thin := c.Thin(800)
	found := map[float64]bool{}
	for i, step := range thin.Steps {
		if thin.Values[i] != c.Values[step] || i > 0 && step <= thin.Steps[i-1] {
			t.Fatalf("point %d: step %d, value %v", i, step, thin.Values[i])
		}
		found[thin.Values[i]] = true
	}
	if len(thin.Steps) > 800 || !found[9] || !found[-9] || thin.Steps[len(thin.Steps)-1] != 99_999 {
		t.Errorf("%d points, with the peaks: %t %t", len(thin.Steps), found[9], found[-9])
	}
}

// TestLargeJobPage draws the page of a job with many steps and generations. The goal is a second.
func TestLargeJobPage(t *testing.T) {
	j, curves := largeJob(time.Now())
	began := time.Now()
	v := newJobView(j, curves, time.Now())
	var page strings.Builder
	noError(t, templates().ExecuteTemplate(&page, "job", v))
	if took := time.Since(began); took > time.Second || page.Len() > 2<<20 {
		t.Errorf("%v for a page of %d bytes", took, page.Len())
	}
}

// largeJob has 100,000 steps and 200 generations.
func largeJob(now time.Time) (api.Job, []api.Curve) {
	j := api.Job{ID: "job-large", Name: "large", State: "running", Reason: "running", Steps: 200_000, Step: 100_000, Submitted: now.Add(-time.Hour),
		Progress: &api.Progress{Generation: 200, Loss: 2, UsersPerS: 1000, StepSeconds: .1, ShardSeconds: []float64{1, .8, .9}}}
	loss, speed := api.Curve{Name: "loss"}, api.Curve{Name: "users_per_s"}
	for i := range 200 {
		j.Generations = append(j.Generations, api.Generation{Number: uint64(i + 1), Members: []string{"w-1", "w-2", fmt.Sprint("w-", 3+i%40)}, FirstStep: int64(500 * i),
			Reason: "worker w-2 lost: not heard for 2s; resumed", Created: now.Add(time.Duration(i-200) * 18 * time.Second)})
		j.Events = append(j.Events, api.Event{Time: now, Text: "event", Number: uint64(i + 1)})
	}
	for i := range 100_000 {
		loss.Steps, loss.Values = append(loss.Steps, int64(i)), append(loss.Values, 7/math.Sqrt(float64(i+1)))
		speed.Steps, speed.Values = append(speed.Steps, int64(i)), append(speed.Values, 1000+float64(i%37))
	}
	return j, []api.Curve{loss.Thin(drawnPoints), speed.Thin(drawnPoints)}
}

// TestWordsOfAProgram: a program has examples and a score, where other jobs have users and recall.
func TestWordsOfAProgram(t *testing.T) {
	speed := []api.Curve{{Name: "users_per_s", Steps: []int64{1}, Values: []float64{5}}}
	for spec, want := range map[string][2]string{`{"what":{"program":{"file":"a.py"}}}`: {"Examples per second", "score"}, `{"what":{}}`: {"Users per second", "Recall@10"}} {
		v := newJobView(api.Job{Spec: []byte(spec)}, speed, time.Now())
		if got := [2]string{v.Plots[0].Title, v.Score}; got != want {
			t.Errorf("%s: %q, want %q", spec, got, want)
		}
	}
}

// TestComparePrograms: a program's score is no recall and may be negative, and its text fills no
// cell.
func TestComparePrograms(t *testing.T) {
	var jobs []api.Job
	for _, letter := range []string{"a", "b"} {
		spec := `{"what":{"program":{"source":"` + strings.Repeat(letter, 999) + `"}}}`
		jobs = append(jobs, api.Job{Spec: []byte(spec), Checkpoints: []api.Checkpoint{{Score: new(-2.5)}}})
	}
	rows := map[string]comparedRow{}
	for _, row := range compareJobs(jobs) {
		rows[row.Name] = row
	}
	if got := strings.Join(rows["best score"].Values, " "); got != "-2.5000 -2.5000" {
		t.Errorf("best scores %q", got)
	}
	if row := rows["what.program.source"]; !row.Differs || len(row.Values[0]) > 20 {
		t.Errorf("the row of the texts is %+v", row)
	}
}

// TestSameBits: only jobs whose data were read have a digest that says something.
func TestSameBits(t *testing.T) {
	trained := []*rpcpb.GenerationInfo{{Number: 1}}
	list := []*rpcpb.JobInfo{{Id: "a", JobDigest: "1", Generations: trained}, {Id: "b", JobDigest: "1", Generations: trained}, {Id: "c", JobDigest: "1"}, {Id: "d", JobDigest: "2", Generations: trained}}
	j := api.DescribeJob(list[0])
	if same := findSameBits(&j, list); len(same) != 1 || same[0].ID != "b" {
		t.Errorf("same bits as %v, want job b", same)
	}
}

func TestPageMarksWorkersInClear(t *testing.T) {
	for setting, want := range map[string]bool{"on": false, "off": true} {
		v := clusterView{Workers: []workerRow{{Worker: api.Worker{ID: "w-1", RingEncryption: setting}}}}
		var page strings.Builder
		noError(t, templates().ExecuteTemplate(&page, "workers", v))
		if got := strings.Contains(page.String(), "not encrypted"); got != want {
			t.Errorf("encryption %s: marked %t, want %t", setting, got, want)
		}
	}
}
