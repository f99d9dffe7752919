package e2e

import (
	"context"
	_ "embed" // the script that inspects a page
	"encoding/json"
	"fmt"
	"html"
	"html/template"
	"log/slog"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/checkpoints/file"
	"github.com/ringleader-dev/ringleader/dataset/served"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

// browserVariable names a Chromium binary. Without it, the tests look for one on PATH.
const browserVariable = "RINGLEADER_BROWSER"

// findBrowser returns the path of Chromium, or skips the test.
func findBrowser(t *testing.T) string {
	t.Helper()
	if path := os.Getenv(browserVariable); path != "" {
		return path
	}
	for _, name := range []string{"chromium", "chromium-browser", "google-chrome"} {
		if path, err := exec.LookPath(name); err == nil {
			return path
		}
	}
	t.Skip("no Chromium on PATH and " + browserVariable + " is not set; scripts/browser.sh installs one")
	return ""
}

// TestPages opens every HTML page that the program writes in Chromium.
func TestPages(t *testing.T) {
	slowtest.Mark(t)
	browser := findBrowser(t)
	job := writeJob(t, 30)
	run, _ := runLocal(t, job, "--workers", "2", "--fault", "kill:worker:1@12")
	evaluation := filepath.Join(t.TempDir(), "evaluation.html")
	mustRun(t, "evaluate", "--checkpoint", run, "--data", filepath.Join(filepath.Dir(job), "data"), "--staleness", "once,daily,realtime", "--html", evaluation)
	for _, path := range []string{filepath.Join(run, "report.html"), evaluation, writeExperimentPage(t)} {
		page, err := os.ReadFile(path)
		noError(t, err)
		for _, problem := range inspectPage(t, browser, string(page)) {
			t.Errorf("%s: %s", filepath.Base(path), problem)
		}
	}
}

// writeExperimentPage returns the report on a better arm, a worse one and an unclear one, and on a
// label that nobody has.
func writeExperimentPage(t *testing.T) (path string) {
	dir := t.TempDir()
	store, err := file.Open(dir)
	noError(t, err)
	defer store.Close()
	log, err := served.NewWriter(t.Context(), store, slog.New(slog.DiscardHandler))
	noError(t, err)
	arms := []string{"control", "PinnerFormer+real-time", "worse", "same"}
	for k := range 1200 {
		user, timeMS := fmt.Sprint("u", k), shopTime(0).UnixMilli()+int64(k+1)*60_000
		log.AddPage(&served.Page{
			Request: user, User: user, TimeMS: timeMS, Items: []string{"a"}, Scores: []float64{1},
			Experiment: "march", Arm: arms[k%4], Shares: strings.Join(arms, "=25,") + "=25",
		})
		if k/4%10 < []int{4, 7, 2, 4}[k%4] {
			log.AddAction(served.Action{User: user, Item: []string{"a", "found"}[k/4%2], Type: "click", TimeMS: timeMS + 1})
		}
	}
	noError(t, log.Close())
	path = filepath.Join(dir, "experiment.html")
	mustRun(t, "experiment", dir, "--windows", "click=30m,buy=1h", "--html", path)
	return path
}

// TestPageProblemsAreFound checks that inspectPage finds each kind of problem.
func TestPageProblemsAreFound(t *testing.T) {
	slowtest.Mark(t)
	browser := findBrowser(t)
	const head = `<!doctype html><html lang="en"><meta charset="utf-8"><title>x</title>`
	if found := inspectPage(t, browser, head+`<p>text</p>`); len(found) > 0 {
		t.Errorf("problems of a good page: %q", found)
	}
	problems := inspectPage(t, browser, head+`
<p>12 %!d(string=x) NaN &lt;nil&gt;</p>
<p style="color: #999; background: #fff">faint</p>
<script>undefined.x</script>
<img alt="" src="missing.png">
<p style="background: url(missing.png)">x</p>
<p style="width: 3em; white-space: nowrap">too long text</p>
<svg width="40" height="20"><text x="9" y="9">cut off text</text></svg>
<div style="width: 900px">x</div>`)
	for _, want := range []string{"contains %!", "contains NaN", "contains <nil>", "contains url(", "script error: ", "loads file", `"too long text" overflows`,
		`"cut off text" overflows`, "390 pixels, dark: 908 pixels wide, wider than the window", `"faint" has a contrast of 2.85`} {
		if !slices.ContainsFunc(problems, func(p string) bool { return strings.Contains(p, want) }) {
			t.Errorf("problems %q, want %q", problems, want)
		}
	}
}

//go:embed testdata/inspect.js
var inspectScript string

// forbidLoading makes the browser report every resource that a page loads. Images within the page
// do not count.
const forbidLoading = `<meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'; script-src 'unsafe-inline'; img-src data:">`

// inspectedResult matches the element in which framesPage leaves the results of all frames.
var inspectedResult = regexp.MustCompile(`(?s)<pre id="inspected">(.*?)</pre>`)

// framesPage shows a page in frames, since a window of Chromium is at least 500 pixels wide.
var framesPage = template.Must(template.New("").Parse(`<!doctype html><html lang="en"><meta charset="utf-8"><title>frames</title>
{{range .Frames}}<iframe title="{{.Width}} pixels, {{.Scheme}}" style="width: {{.Width}}px; height: 1000px; color-scheme: {{.Scheme}}" srcdoc="{{$.Page}}"></iframe>
{{end}}<pre id="inspected"></pre>
<script>addEventListener("load", () => {
  const read = frame => JSON.parse(frame.contentDocument.getElementById("inspected").textContent).map(problem => frame.title + ": " + problem);
  document.getElementById("inspected").textContent = JSON.stringify([...document.querySelectorAll("iframe")].flatMap(read));
})</script>`))

// inspectPage opens a page as wide as a desktop and as a phone, light and dark, and returns its
// problems: failed formatting, script errors, loaded resources, text that overflows its box, and
// text that is hard to read.
func inspectPage(t *testing.T, browser, page string) []string {
	t.Helper()
	var problems []string
	for _, text := range []string{"%!", "NaN", "<nil>", "ZgotmplZ", "url("} {
		if strings.Contains(html.UnescapeString(page), text) {
			problems = append(problems, "contains "+text)
		}
	}
	at := strings.Index(page, "<title")
	if at < 0 {
		t.Fatalf("the page has no title:\n%s", page)
	}
	type frame struct {
		Width  int
		Scheme string
	}
	var text strings.Builder
	noError(t, framesPage.Execute(&text, struct {
		Page   string
		Frames []frame
	}{page[:at] + forbidLoading + "<script>" + inspectScript + "</script>" + page[at:], []frame{{1280, "light"}, {1280, "dark"}, {390, "light"}, {390, "dark"}}}))
	path := filepath.Join(t.TempDir(), "page.html")
	noError(t, os.WriteFile(path, []byte(text.String()), 0o600))
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	cmd := exec.CommandContext(ctx, browser, "--headless", "--no-sandbox", "--disable-gpu", "--disable-background-networking", "--user-data-dir="+t.TempDir(),
		"--dump-dom", (&url.URL{Scheme: "file", Path: path}).String())
	var errs strings.Builder
	cmd.Stderr = &errs
	dom, err := cmd.Output()
	match := inspectedResult.FindSubmatch(dom)
	if err != nil || match == nil || len(match[1]) == 0 {
		t.Fatalf("%s: %v\n%s\n%s", browser, err, errs.String(), dom)
	}
	var found []string
	noError(t, json.Unmarshal([]byte(html.UnescapeString(string(match[1]))), &found))
	return append(problems, found...)
}
