package gateway

import (
	"bytes"
	"cmp"
	"embed"
	"html/template"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/ringleader-dev/ringleader/app/gateway/api"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

//go:embed static
var staticFiles embed.FS

//go:embed templates
var templateFiles embed.FS

// templates are parsed at their first use, which most commands never make.
var templates = sync.OnceValue(func() *template.Template {
	return template.Must(template.New("").Funcs(formats).ParseFS(templateFiles, "templates/*.html"))
})

// addPages adds the pages for people. Each also works without scripts.
func (g *Gateway) addPages(m *http.ServeMux) {
	m.Handle("GET /static/", cacheFiles(http.FileServerFS(staticFiles)))
	m.HandleFunc("GET /login", g.showLogin)
	m.HandleFunc("POST /login", g.signIn)
	m.HandleFunc("POST /logout", func(w http.ResponseWriter, r *http.Request) {
		g.setCookie(w, r, "")
		http.Redirect(w, r, "/login", http.StatusSeeOther)
	})
	m.Handle("GET /{$}", http.RedirectHandler("/jobs", http.StatusSeeOther))
	for pattern, answer := range map[string]answerer{
		"GET /jobs":                  g.showJobs,
		"GET /jobs/live":             g.followJobs,
		"GET /jobs/{id}":             g.showJob,
		"GET /jobs/{id}/live":        g.followJob,
		"POST /jobs/{id}/{action}":   steerJob,
		"GET /workers":               g.showCluster,
		"GET /workers/live":          g.followCluster,
		"POST /workers/{id}/drain":   drainFromPage,
		"POST /workers/{id}/undrain": undrainFromPage,
		"GET /cancel":                g.showCancellation,
		"POST /cancel":               g.showCancellation,
		"GET /delete":                g.showDeletion,
		"POST /delete":               g.showDeletion,
		"GET /usage":                 g.showUsage,
		"GET /compare":               g.showComparison,
		"GET /compare/live":          g.followComparison,
		"/": func(_ http.ResponseWriter, r *http.Request, _ *session) error {
			return refuse(http.StatusNotFound, "there is no page %s", r.URL.Path)
		},
	} {
		m.Handle(pattern, g.withSession(answer, g.showProblem))
	}
}

// cacheFiles lets browsers keep the files for an hour.
func cacheFiles(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/") {
			http.NotFound(w, r)
			return
		}
		w.Header().Set("Cache-Control", "max-age=3600")
		next.ServeHTTP(w, r)
	})
}

func (g *Gateway) newFrame(s *session, title, tab string) frame {
	return frame{Title: title, Tab: tab, Person: s.name, CanLeave: g.Person == nil, CanSteer: isOwner(s, s.name)}
}

func writePage(w http.ResponseWriter, status int, name string, data any) error {
	var page bytes.Buffer
	if err := templates().ExecuteTemplate(&page, name, data); err != nil {
		return err
	}
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(status)
	_, _ = w.Write(page.Bytes()) // fails only if the client has gone
	return nil
}

// showProblem shows an error to a person. Without a valid token, it shows the login form.
func (g *Gateway) showProblem(w http.ResponseWriter, r *http.Request, err error) {
	p, back := describeProblem(err), r.URL.RequestURI()
	if r.Method != http.MethodGet {
		back = r.Referer() // the page with the form
	}
	s, err := g.openSession(g.readSecret(r))
	if err == nil {
		defer g.sessions.release(s)
	}
	if p.Status == http.StatusUnauthorized {
		g.writeLogin(w, p.Status, back, "")
		return
	}
	f := frame{Title: p.Title}
	if s != nil {
		// Coordinators refuse an expired token like a call that is not allowed. Any valid token
		// passes the proof.
		if p.Status == http.StatusForbidden {
			if err := g.sessions.proveAgain(r.Context(), s); status.Code(err) == codes.PermissionDenied {
				g.writeLogin(w, http.StatusUnauthorized, back, "Your token has expired or was revoked.")
				return
			}
		}
		f = g.newFrame(s, p.Title, "")
	}
	f.Problem = p.Detail
	if r.Method != http.MethodGet {
		f.Problem = "Nothing was changed. " + p.Detail
	}
	if err := writePage(w, p.Status, "problem", f); err != nil {
		writeProblem(w, r, err)
	}
}

// showLogin accepts the key in the link that a person's own gateway prints, and otherwise shows the
// login form.
func (g *Gateway) showLogin(w http.ResponseWriter, r *http.Request) {
	if key := r.URL.Query().Get("key"); key != "" && g.Person != nil {
		g.enter(w, r, key, r.URL.Query().Get("next"))
		return
	}
	g.writeLogin(w, http.StatusOK, r.URL.Query().Get("next"), "")
}

func (g *Gateway) signIn(w http.ResponseWriter, r *http.Request) {
	r.Body = http.MaxBytesReader(w, r.Body, maxBody)
	g.enter(w, r, strings.TrimSpace(r.PostFormValue("token")), r.PostFormValue("next"))
}

// enter sets the cookie if a coordinator accepts the secret.
func (g *Gateway) enter(w http.ResponseWriter, r *http.Request, secret, next string) {
	s, err := g.openSession(secret)
	if err == nil {
		defer g.sessions.release(s)
		err = g.sessions.prove(r.Context(), s)
	}
	if err != nil {
		p := describeProblem(err)
		g.writeLogin(w, p.Status, next, p.Detail)
		return
	}
	g.setCookie(w, r, secret)
	http.Redirect(w, r, localPath(next), http.StatusSeeOther)
}

// localPath returns the path and query of a link, and never another site.
func localPath(link string) string {
	u, err := url.Parse(link)
	if err != nil || !strings.HasPrefix(u.Path, "/") || strings.HasPrefix(u.Path, "//") ||
		strings.ContainsAny(link, "\\\n\r") {
		return "/jobs"
	}
	return (&url.URL{Path: u.Path, RawQuery: u.RawQuery}).String()
}

func (g *Gateway) writeLogin(w http.ResponseWriter, status int, next, problem string) {
	page, v := "login", struct {
		frame
		Next string
	}{frame{Title: "Sign in", Problem: problem}, next}
	if g.Person != nil {
		page, v.Title = "problem", "Key needed"
		v.Problem = cmp.Or(problem, "Open the link that the program has printed: it has the key to this page.")
	}
	if err := writePage(w, status, page, v); err != nil {
		g.Log.Error("cannot write a page", "error", err)
	}
}

// steerJob is controlJob for the buttons of a page.
func steerJob(w http.ResponseWriter, r *http.Request, s *session) error {
	j, err := changeJob(r, s)
	if err != nil {
		return err
	}
	http.Redirect(w, r, "/jobs/"+url.PathEscape(j.Id), http.StatusSeeOther)
	return nil
}

func drainFromPage(w http.ResponseWriter, r *http.Request, s *session) error {
	if err := s.Drain(r.Context(), r.PathValue("id")); err != nil {
		return err
	}
	http.Redirect(w, r, "/workers", http.StatusSeeOther)
	return nil
}

func (g *Gateway) showJob(w http.ResponseWriter, r *http.Request, s *session) error {
	got, err := s.GetCurve(r.Context(), r.PathValue("id"))
	if err != nil {
		return err
	}
	newest, err := s.ListPage(r.Context(), &rpcpb.ListJobsRequest{Limit: maxJobs})
	if err != nil {
		return err
	}
	v := newJobView(api.DescribeJob(got.Job), g.readCurves(r.Context(), got, drawnPoints, addMetric), time.Now())
	v.frame = g.newFrame(s, v.Job.Name, "jobs")
	v.CanSteer, v.SameBits = maySteer(s, got.Job), findSameBits(&v.Job, newest.Jobs)
	v.Files = g.viewFiles(r.Context(), s, v.Job)
	if !v.Ended {
		v.Live = "/jobs/" + url.PathEscape(v.Job.ID) + "/live?shown=" + url.QueryEscape(describeMarks(got.Job))
	}
	return writePage(w, http.StatusOK, "job", v)
}
