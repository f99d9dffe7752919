package gateway

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/file"
	"github.com/ringleader-dev/ringleader/coordinator"
	"github.com/ringleader-dev/ringleader/coordinator/client"
	"github.com/ringleader-dev/ringleader/internal/identity"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/job/project"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// The private parts of the job in TestEachRolesView.
const (
	privateSource = "my_training_code"
	privateKey    = "a1b2c3d4e5f6a7b8c9d0e1f2"
	privateField  = "hunter2"
)

// submitPrivateJob submits a job with stored files for the holder of a token. No worker trains it.
func (s *site) submitPrivateJob(token identity.Secret) string {
	keys, err := identity.NewKeyring(token)
	noError(s.t, err)
	who, err := keys.Person("")
	noError(s.t, err)
	cl, err := client.Dial([]string{s.node.Addr()}, who, client.Options{})
	noError(s.t, err)
	defer cl.Close()
	spec, err := job.Parse([]byte("what: {steps: 1, program: {file: train.py, source: "+privateSource+
		`, config: {args: ["--run", "x\n`+privateKey+`"], password: `+privateField+", rate: 1.0e-30}}}"), s.t.TempDir())
	noError(s.t, err)
	text, err := job.Canonical(spec)
	noError(s.t, err)
	files, _ := project.CaptureTracked(spec.What.Program, time.Now())
	archive, err := cl.StoreProject(s.t.Context(), files.Archive().Digest(), files.Archive().Pack)
	noError(s.t, err)
	j, err := cl.Submit(s.t.Context(), &rpcpb.SubmitJobRequest{Spec: text, Unpinned: true, StoredFiles: &rpcpb.StoredFiles{Archive: archive}})
	noError(s.t, err)
	return j.Id
}

// roleViews says what each role gets from each route, for a job in a shared queue. The roles are
// an administrator, the job's owner, a teammate, another submitter and a viewer. A view has s for
// the job's source, k for a key in its arguments and p for a password, or is - for none of these.
// A status other than 200 comes before the letters.
//
// ENDED and OTHER stand for cancelled jobs, and WAITING for one in the queue. A request that writes
// gets new jobs for each role.
var roleViews = []struct {
	route  string // as it is registered
	path   string // if empty, the path in the route is used
	body   string
	events int // the number of events to read, if the answer does not end
	want   string
}{
	{route: "GET /livez", want: "- - - - -"},
	{route: "GET /readyz", want: "- - - - -"},
	{route: "GET /metrics", want: "404 404 404 404 404"},
	{route: "GET /v1/openapi.json", want: "- - - - -"},
	{route: "GET /v1/coordinators", want: "- - - - -"},
	{route: "GET /v1/usage", want: "- - - - -"},
	{route: "GET /v1/demand", want: "- - - - -"},

	{route: "GET /v1/jobs", want: "- - - - -"},
	{route: "GET /v1/jobs/{id}", path: "/v1/jobs/ENDED", want: "skp skp sk - -"},
	{route: "GET /v1/jobs/{id}/events", path: "/v1/jobs/ENDED/events", want: "- - - - -"},
	{route: "GET /v1/jobs/{id}/series", path: "/v1/jobs/ENDED/series", want: "- - - - -"},
	{route: "GET /v1/jobs/{id}/logs", path: "/v1/jobs/ENDED/logs", want: "- - - 403 403"},
	{route: "GET /v1/jobs/{id}/outputs", path: "/v1/jobs/ENDED/outputs", want: "- - - 403 403"},
	{route: "GET /v1/jobs/{id}/outputs/{name...}", path: "/v1/jobs/ENDED/outputs/a.txt", want: "404 404 404 403 403"},
	{route: "GET /v1/jobs/{id}/weights", path: "/v1/jobs/ENDED/weights", want: "404 404 404 403 403"},
	{route: "GET /v1/jobs/{id}/project", path: "/v1/jobs/ENDED/project", want: "s s s 403 403"},

	{route: "POST /v1/jobs", body: `{"job": {"what": {"data": "/data", "steps": 1}}}`, want: "201 201 201 201 403"},
	{route: "PATCH /v1/jobs/{id}", path: "/v1/jobs/WAITING", body: `{"how": {"priority": -1}}`, want: "skp skp 403 403 403"},
	{route: "POST /v1/jobs/{id}/{action}", path: "/v1/jobs/WAITING/pause", want: "skp skp 403 403 403"},
	{route: "POST /v1/jobs/{id}/{action}", path: "/v1/jobs/ENDED/keep", want: "skp skp 403 403 403"},
	{route: "POST /v1/jobs/{id}/{action}", path: "/v1/jobs/ENDED/retry", want: "skp skp 403 403 403"},
	{route: "POST /v1/cancellations", body: `{"jobs": ["WAITING"]}`, want: "- - 403 403 403"},
	{route: "POST /v1/cancellations", body: `{"jobs": ["WAITING"], "dry_run": true}`, want: "- - 403 403 -"},
	{route: "POST /v1/deletions", body: `{"jobs": ["ENDED"]}`, want: "- - 403 403 403"},
	{route: "DELETE /v1/jobs/{id}", path: "/v1/jobs/ENDED", want: "- - 403 403 403"},

	{route: "GET /v1/workers", want: "- - - - -"},
	{route: "POST /v1/workers/{id}/drain", path: "/v1/workers/absent/drain", want: "404 403 403 403 403"},
	{route: "POST /v1/workers/{id}/undrain", path: "/v1/workers/absent/undrain", want: "404 403 403 403 403"},
	{route: "GET /v1/queues", want: "- - - - -"},
	{route: "PUT /v1/queues/{name}", path: "/v1/queues/spare", body: "{}", want: "- 403 403 403 403"},
	{route: "DELETE /v1/queues/{name}", path: "/v1/queues/spare", want: "204 403 403 403 403"},
	{route: "PUT /v1/secrets/{name}", path: "/v1/secrets/KEY?person=ada", body: `{"value": "` + privateKey + `"}`, want: "- - 403 403 403"},
	{route: "GET /v1/secrets", want: "- - - - 403"},
	{route: "DELETE /v1/secrets/{name}", path: "/v1/secrets/KEY?person=ada", want: "204 404 403 403 403"},

	{route: "GET /{$}", path: "/", want: "303 303 303 303 303"},
	{route: "GET /static/", path: "/static/app.css", want: "- - - - -"},
	{route: "GET /login", want: "- - - - -"},
	{route: "POST /login", want: "401 401 401 401 401"}, // only the token in the form counts
	{route: "POST /logout", want: "303 303 303 303 303"},
	{route: "GET /jobs", want: "- - - - -"},
	{route: "GET /jobs/live", events: 2, want: "- - - - -"},
	{route: "GET /jobs/{id}", path: "/jobs/ENDED", want: "skp skp sk - -"},
	{route: "GET /jobs/{id}/live", path: "/jobs/WAITING/live", events: 3, want: "- - - - -"},
	{route: "GET /compare", path: "/compare?job=ENDED&job=OTHER", want: "- - - - -"},
	{route: "GET /compare/live", path: "/compare/live?job=ENDED", events: 1, want: "- - - - -"},
	{route: "GET /usage", want: "- - - - -"},
	{route: "GET /workers", want: "- - - - -"},
	{route: "GET /workers/live", events: 5, want: "- - - - -"},

	{route: "POST /jobs/{id}/{action}", path: "/jobs/WAITING/pause", want: "303 303 403 403 403"},
	{route: "GET /cancel", path: "/cancel?job=WAITING", want: "- - 403 403 -"},
	{route: "POST /cancel", path: "/cancel?job=WAITING", want: "- - 403 403 403"},
	{route: "GET /delete", path: "/delete?job=ENDED", want: "- - 403 403 403"},
	{route: "POST /delete", path: "/delete?job=ENDED", want: "- - 403 403 403"},
	{route: "POST /workers/{id}/drain", path: "/workers/absent/drain", want: "404 403 403 403 403"},
	{route: "POST /workers/{id}/undrain", path: "/workers/absent/undrain", want: "404 403 403 403 403"},
}

// TestEachRouteHasViews fails if a route is added without a row in roleViews. A ServeMux cannot
// list its patterns, so the test finds them in the package's source.
func TestEachRouteHasViews(t *testing.T) {
	isRegistered := map[string]bool{}
	pattern := regexp.MustCompile(`"([A-Z]+ /[^" ]*)"`)
	names, err := filepath.Glob("*.go")
	noError(t, err)
	for _, name := range names {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		source, err := os.ReadFile(name)
		noError(t, err)
		for _, match := range pattern.FindAllStringSubmatch(string(source), -1) {
			isRegistered[match[1]] = true
		}
	}
	hasRow := map[string]bool{}
	for _, row := range roleViews {
		hasRow[row.route] = true
		if !isRegistered[row.route] {
			t.Errorf("%s has a row in roleViews, but is no route", row.route)
		}
	}
	for route := range isRegistered {
		if !hasRow[route] {
			t.Errorf("%s has no row in roleViews", route)
		}
	}
}

func TestEachRolesView(t *testing.T) {
	s := newSite(t, forTokens, func(cfg *coordinator.Config) {
		cfg.Stores = filepath.Join(t.TempDir(), "stores")
		cfg.OpenStore = func(_ context.Context, url string) (checkpoints.Store, error) { return file.Open(url) }
	})
	issue := func(role identity.Role, name, queue string) identity.Secret {
		secret, _, err := s.keys.NewToken(role, name, queue, time.Now().Add(time.Hour))
		noError(t, err)
		return secret
	}
	admin, owner := issue(identity.Admin, "operator", ""), issue(identity.Submitter, "ada", "ads")
	s.token = string(admin)
	s.want(http.StatusOK, "PUT", "/v1/queues/ads", `{"share": true}`)
	roles := []identity.Secret{
		admin, owner, issue(identity.Submitter, "bo", "ads"), issue(identity.Submitter, "cy", ""), issue(identity.Viewer, "vic", ""),
	}
	placeholder := regexp.MustCompile("ENDED|OTHER|WAITING")
	submit := func(name string) string {
		id := s.submitPrivateJob(owner)
		if name != "WAITING" {
			s.token = string(owner)
			s.want(http.StatusOK, "POST", "/v1/jobs/"+id+"/cancel", "")
		}
		return id
	}
	unchanged := map[string]string{"ENDED": submit("ENDED"), "OTHER": submit("OTHER"), "WAITING": submit("WAITING")}
	for _, row := range roleViews {
		method, path, _ := strings.Cut(row.route, " ")
		path = cmp.Or(row.path, path)
		findJob := submit
		if method == http.MethodGet {
			findJob = func(name string) string { return unchanged[name] }
		}
		var views []string
		for _, token := range roles {
			target := placeholder.ReplaceAllStringFunc(path, findJob)
			body := placeholder.ReplaceAllStringFunc(row.body, findJob)
			s.token = string(token)
			if row.events > 0 {
				views = append(views, describeView(s.readEvents(target, row.events)))
			} else {
				views = append(views, describeView(s.send(method, target, body)))
			}
		}
		if got := strings.Join(views, " "); got != row.want {
			t.Errorf("%s %s %s: the roles see %q, expected %q", method, path, row.body, got, row.want)
		}
	}
}

// describeView returns an answer in the notation of roleViews.
func describeView(status int, body string) (view string) {
	if status != http.StatusOK {
		view = fmt.Sprint(status)
	}
	for i, private := range []string{privateSource, privateKey, privateField} {
		if strings.Contains(body, private) {
			view += "skp"[i : i+1]
		}
	}
	return cmp.Or(view, "-")
}

// readEvents returns the status and the first events of a stream.
func (s *site) readEvents(path string, count int) (status int, text string) {
	r, err := http.NewRequestWithContext(s.t.Context(), http.MethodGet, s.url+path, nil)
	noError(s.t, err)
	r.Header.Set("Authorization", "Bearer "+s.token)
	w, err := http.DefaultClient.Do(r)
	noError(s.t, err)
	defer w.Body.Close()
	lines := bufio.NewReader(w.Body)
	for strings.Count(text, "\ndata: ") < count {
		line, err := lines.ReadString('\n')
		if err != nil {
			s.t.Fatalf("%s ends with status %d after %q: %v", path, w.StatusCode, text, err)
		}
		text += line
	}
	return w.StatusCode, text
}
