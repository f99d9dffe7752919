package e2e

import (
	"bufio"
	"context"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

// TestJobOverHTTP trains a job with the script of the examples, which needs only curl. Then it
// looks at the pages of the cluster in Chromium, if there is one.
func TestJobOverHTTP(t *testing.T) {
	slowtest.Mark(t)
	address := findFreeAddress(t)
	d := startCoordinator(t, "--http", address)
	d.startWorker("w0", "cpu")
	token := strings.TrimSpace(mustRun(t, "token", "issue", "--role", "submitter", "--name", "ci", "--token-file", d.flags[3]))
	data, store := filepath.Join(filepath.Dir(writeJob(t, 1)), "data"), filepath.Join(d.dir, "store")
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	var out []byte
	for _, want := range []string{"paused\n", ""} { // the second call finds the job of the first
		script := exec.CommandContext(ctx, "../../examples/http.sh", data, store, "40")
		script.Env = append(os.Environ(), "URL=http://"+address, "TOKEN="+token)
		var err error
		out, err = script.CombinedOutput()
		if err != nil || !containsAll(string(out), []string{want, "submitted job-", "worker w0 has read the data", "finished at step 40", "checkpoint " + store + "/step-00000040-"}) {
			t.Fatalf("%v:\n%s", err, out)
		}
	}
	if mustRun(t, "checkpoint", "digest", store) == "" {
		t.Error("the store has no checkpoint")
	}
	d.walkPages(regexp.MustCompile(`job-\w+`).FindString(string(out)))
}

// walkPages opens each page of a person's own gateway in Chromium, with its scripts, and as a file.
func (d *daemons) walkPages(job string) {
	browser := findBrowser(d.T)
	login := d.startDashboard()
	site, key, _ := strings.Cut(login, "login?key=")
	style, err := os.ReadFile("../../app/gateway/static/app.css")
	noError(d.T, err)
	for path, want := range map[string]string{"jobs": job, "jobs/" + job: `class="uplot`, "workers": "w0", "compare?job=" + job: `class="uplot`,
		"usage": "device hours", "delete?job=" + job: "Delete 1 job?"} {
		dom, messages := openInBrowser(d.T, browser, login+"&next=/"+path)
		if !strings.Contains(dom, want) || strings.Contains(messages, "CONSOLE") {
			d.Errorf("/%s: want %s and no message:\n%s\n%s", path, want, messages, dom)
		}
		page := readPage(d.T, site+path, key)
		page = regexp.MustCompile(`<(link|script defer)[^>]*>(</script>)?`).ReplaceAllString(page, "")
		page = strings.Replace(page, "</title>", "</title><style>"+string(style)+"</style>", 1)
		for _, problem := range inspectPage(d.T, browser, page) {
			d.Errorf("/%s: %s", path, problem)
		}
	}
}

// startDashboard returns the link that the command prints.
func (d *daemons) startDashboard() string {
	d.Helper()
	cmd := exec.CommandContext(d.Context(), program, append([]string{"dashboard"}, d.flags...)...)
	stdout, err := cmd.StdoutPipe()
	noError(d.T, err)
	noError(d.T, cmd.Start())
	d.Cleanup(func() {
		_ = cmd.Process.Signal(os.Interrupt) // the process may have ended
		_ = cmd.Wait()
	})
	line, err := bufio.NewReader(stdout).ReadString('\n')
	noError(d.T, err)
	return regexp.MustCompile(`http://\S+`).FindString(line)
}

// openInBrowser returns the content of a page after its scripts have run, and what they wrote to
// the console.
func openInBrowser(t *testing.T, browser, url string) (dom, messages string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	cmd := exec.CommandContext(ctx, browser, "--headless", "--no-sandbox", "--disable-gpu", "--disable-background-networking", "--user-data-dir="+t.TempDir(),
		"--enable-logging=stderr", "--window-size=1280,1000", "--dump-dom", url)
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	noError(t, err)
	return string(out), stderr.String()
}

func readPage(t *testing.T, url, key string) string {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)
	noError(t, err)
	r.Header.Set("Authorization", "Bearer "+key)
	w, err := http.DefaultClient.Do(r)
	noError(t, err)
	defer w.Body.Close()
	page, err := io.ReadAll(w.Body)
	noError(t, err)
	return string(page)
}
