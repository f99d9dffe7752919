package pyenv

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/job"
)

// TestLoginsStayInTheProject: a worker installs a private wheel by packages without its password.
func TestLoginsStayInTheProject(t *testing.T) {
	c, index := startCache(t)
	private := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, password, _ := r.BasicAuth(); password != "hunter2" {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		index.ServeHTTP(w, r)
	}))
	defer private.Close()
	wheel := strings.Replace(private.URL, "://", "://reader:hunter2@", 1) + "/wheels/rate-1-py3-none-any.whl"
	dir := writeFiles(t, t.TempDir(), "r.txt", "rate @ "+wheel, "missing.txt", "rate @ "+strings.Replace(wheel, "hunter2", "hunter3", 1),
		projectFile, "[project]\nname = 'a'\nversion = '1'\ndependencies = ['rate @ "+wheel+"']\n")
	for _, environment := range []string{"r.txt", projectFile} {
		r := resolve(t, c, ask(t, dir, environment))
		if got := findVersion(t, c, r); got != "1" || strings.Contains(r.Program.Packages, "reader") || r.Program.Packages == "" {
			t.Errorf("%s: the packages %q give the version %s", environment, r.Program.Packages, got)
		}
	}
	if got := findVersion(t, c, ask(t, dir, "missing.txt")); !strings.Contains(got, "401") || strings.Contains(got, "hunter") {
		t.Errorf("with a wrong password: %s", got)
	}
	r := ask(t, writeFiles(t, t.TempDir(), "r.txt", "rate", settingsFile, "[[index]]\nname = 'corp'\ndefault = true\nurl = '"+private.URL+"/simple'"), "r.txt")
	for _, want := range []string{"in how.secrets", "uv had UV_INDEX_CORP_PASSWORD; want"} {
		if got := findVersion(t, c, r); !strings.Contains(got, want) || strings.Contains(got, "hunter") {
			t.Errorf("%s; want %q", got, want)
		}
		r.Secrets, _ = job.ReadSecrets("UV_INDEX_CORP_PASSWORD", []string{"UV_INDEX_CORP_PASSWORD=hunter3"})
	}
}

func TestEachURLGetsItsLogin(t *testing.T) {
	r := recipe{
		packages: "a @ git+https://host/a@12\nb @ git+https://host/ab@34\nc @ git+https://host/c@56\n",
		files:    map[string][]byte{"r.txt": []byte("a @ git+https://one@host/a@main\n"), projectFile: []byte(`b = {git = "https://x:two@host/ab"}`)},
	}
	const want = "a @ git+https://one@host/a@12\nb @ git+https://x:two@host/ab@34\nc @ git+https://host/c@56\n"
	if got := r.restoreLogins(); got != want {
		t.Errorf("%q, want %q", got, want)
	}
}
