package e2e

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

// dashboard is a cluster, and a tab in which an administrator has signed in to its pages.
type dashboard struct {
	*tab
	cluster     *daemons
	coordinator *daemon
	arguments   []string // of the coordinator
	site, token string
}

func openDashboard(t *testing.T) *dashboard {
	slowtest.Mark(t)
	b, address, web := openTab(t), findFreeAddress(t), findFreeAddress(t)
	c := &daemons{T: t, dir: t.TempDir(), flags: []string{"--coordinators", address, "--token-file", writeToken(t)}}
	d := &dashboard{tab: b, cluster: c, site: "http://" + web, arguments: []string{
		"coordinator", "--data-dir", filepath.Join(c.dir, "coordinator"), "--bind", address, "--peers", address,
		"--token-file", c.flags[3], "--http", web, "--stores", filepath.Join(c.dir, "stores"),
	}}
	d.startCoordinator()
	d.token = d.issueToken("1h")
	d.visit(d.site + "/jobs")
	d.signIn(d.token)
	return d
}

func (d *dashboard) startCoordinator() {
	d.coordinator = d.cluster.startDaemon(nil, d.arguments...)
	d.command("job", "list") // waits for a leader
}

func (d *dashboard) restartCoordinator() {
	noError(d.T, d.coordinator.cmd.Process.Signal(syscall.SIGTERM))
	d.coordinator.waitExit()
	d.startCoordinator()
}

func (d *dashboard) command(args ...string) string {
	d.Helper()
	return strings.TrimSpace(mustRun(d.T, append(args, d.cluster.flags...)...))
}

func (d *dashboard) issueToken(life string) string {
	return strings.TrimSpace(mustRun(d.T, "token", "issue", "--role", "admin", "--name", "ada", "--for", life, "--token-file", d.cluster.flags[3]))
}

func (d *dashboard) signIn(token string) {
	d.Helper()
	d.runScript(fmt.Sprintf("$('.login [name=token]').value = %q", token))
	d.leave(func() { d.click(".login button") })
}

// submitJob submits a job for one worker, which stores no checkpoint before its end.
func (d *dashboard) submitJob(key string, steps int, set ...string) (id string) {
	set = append(set, "how.store="+filepath.Join(d.cluster.dir, "stores", key), "how.workers.max=1", "how.checkpoint.every=1000000")
	return d.command(append([]string{"job", "submit", writeJob(d.T, steps), "--key", key}, setFlags(set)...)...)
}

// awaitChange waits until the value of a script differs from its present one.
func (d *dashboard) awaitChange(script string) {
	d.Helper()
	d.await(fmt.Sprintf("String(%s) !== %q", script, d.runScript("String("+script+")")))
}

// Scripts that read a job's page.
const (
	shownFacts = `[...document.querySelectorAll('.facts dd')].map(d => d.firstChild.textContent.trim())`
	lossPlot   = `plots.find(p => p.name === 'loss')`
	lossArea   = `figure[data-curve=loss] .u-over`
	// The end of the last bar, in thousandths of the picture.
	barEnd = `Math.max(...[...document.querySelectorAll('#lanes rect')].map(r => r.x.baseVal.value + r.width.baseVal.value))`
)

// TestDashboardShowsLostWorker keeps a job's page open while its only worker is killed, and the
// next one is drained.
func TestDashboardShowsLostWorker(t *testing.T) {
	d := openDashboard(t)
	w := d.cluster.startWorker("w0", "cpu")
	id := d.submitJob("long", 1_000_000, "how.deadlines.holder=1s")
	d.visit(d.site + "/jobs/" + id)
	wantsNoWorker := func() { d.await(shownFacts + `.filter((_, i) => i === 1 || i > 2).join() === '–,–,–,0'`) }
	d.await(shownFacts + `[3] !== '–'`)
	noError(t, w.cmd.Process.Kill())
	wantsNoWorker()
	d.await(`text('#summary .state') === 'waiting' && text('.history li').includes('worker w0 lost')`)
	d.saveScreenshot("lost")
	usage := d.command("usage", "--json")
	if shown := d.command("job", "show", id); strings.Contains(shown, "rank 0") || !strings.Contains(shown, "waiting") {
		t.Errorf("job show:\n%s", shown)
	}
	d.visit(d.site + "/jobs")
	d.want(`text('#list .state') === 'waiting' && !text('#list').includes('left') && text('#list td.n') === '–'`)
	if later := d.command("usage", "--json"); later != usage {
		t.Errorf("the usage has grown without a worker, from %s to %s", usage, later)
	}

	w = d.cluster.startWorker("w1", "cpu")
	d.visit(d.site + "/jobs/" + id)
	d.await(shownFacts + `[3] !== '–'`)
	d.command("worker", "drain", "w1")
	w.waitExit()
	wantsNoWorker()
	d.want(`text('.history').includes('drain')`)
	d.restartCoordinator()
	d.visit(d.site + "/workers")
	d.want(`/drained\s+w1/.test(text('#workers')) && /away\s+w0/.test(text('#workers')) && !$('#workers button')`)
	d.saveScreenshot("drained")
}

// TestDashboardAfterRestart compares the pages of a cancelled job before and after a restart.
func TestDashboardAfterRestart(t *testing.T) {
	d := openDashboard(t)
	d.cluster.startWorker("w", "cpu")
	id := d.submitJob("long", 1_000_000)
	d.cluster.awaitJob(id, "at step 5", func(s jobStatus) bool { return s.Step >= 5 })
	d.command("job", "cancel", id)
	d.cluster.awaitJob(id, "cancelled", func(s jobStatus) bool { return s.State == "cancelled" })
	look := func() string {
		d.visit(d.site + "/jobs")
		spark := d.runScript(`$('.spark')?.innerHTML`)
		d.visit(d.site + "/jobs/" + id)
		return spark + d.runScript(`text('.facts') + text('#lanes') + text('#history') + `+lossPlot+`.curves[0].at(-1)`) + d.command("job", "show", id, "--json")
	}
	before := look()
	d.restartCoordinator()
	if after := look(); after != before || !strings.HasPrefix(before, "<path") {
		t.Errorf("before the restart:\n%s\nafter it:\n%s", before, after)
	}
}

// TestDashboardFromTheStart opens a job's page before any worker has the job.
func TestDashboardFromTheStart(t *testing.T) {
	d := openDashboard(t)
	id := d.submitJob("long", 1_000_000)
	d.visit(d.site + "/jobs/" + id)
	d.want(`!$('figure') && !$('.log')`)
	d.cluster.startWorker("w", "cpu")
	d.await(`$('` + lossArea + `') != null`)
	d.awaitChange(lossPlot + `.curves[0].at(-1)`)
	d.await(`text('.log').includes('generation=1')`)
	d.want(`text('#checkpoints').includes('No checkpoints yet')`)
	d.saveScreenshot("start")
}

// TestDashboardKeepsTheReadersPlace uses pages while they change.
func TestDashboardKeepsTheReadersPlace(t *testing.T) {
	d := openDashboard(t)
	d.cluster.startWorker("w", "cpu")
	id := d.submitJob("long", 1_000_000)
	box := fmt.Sprintf("#list [value=%s]", id)
	d.visit(d.site + "/jobs")
	d.click(box)
	d.awaitChange(`$('#list progress').value`)
	d.submitJob("other", 10, "how.workers.min=1", "how.where={rack: none}")
	d.await(`text('#list').includes('other')`)
	d.want(fmt.Sprintf(`document.activeElement === $(%q) && [...document.querySelectorAll(':checked')].map(i => i.value).join() === %q`, box, id))

	d.cluster.awaitJob(id, "at step 40", func(s jobStatus) bool { return s.Step >= 40 })
	d.visit(d.site + "/jobs/" + id)
	d.click("details summary")
	d.drag(lossArea, .3, .6, 1)
	const ranges = `[...new Set(plots.map(p => p.chart.scales.x.min + ' ' + p.chart.scales.x.max))].join()`
	d.await(lossPlot + `.chart.scales.x.min > 2`)
	zoom := d.runScript(ranges)
	d.runScript(`$('#summary button').focus()`)
	d.awaitChange(shownFacts + `[0]`)
	d.awaitChange(lossPlot + `.curves[0].at(-1)`)
	d.want(`document.activeElement.innerText === 'Pause'`)
	d.command("job", "pause", id) // the checkpoint makes the page load itself again
	d.await(`text('#summary .state') === 'paused' && $('#checkpoints table') != null`)
	d.want(fmt.Sprintf(`$('details').open && %s === %q`, ranges, zoom))
	d.drag(lossArea, .5, .5, 2)
	d.await(lossPlot + `.chart.scales.x.min <= 1`)

	d.await(barEnd + ` < 950`) // time passes, and the bar does not grow with it
	d.command("job", "resume", id)
	d.await(`document.querySelectorAll('#lanes rect').length === 2`)
	d.want(`const [a, b] = document.querySelectorAll('#lanes rect'); b.x.baseVal.value - a.width.baseVal.value > 20`)
	d.saveScreenshot("paused")
}

// TestDashboardLabels looks at the values under the pointer, at times, and at a program's text.
func TestDashboardLabels(t *testing.T) {
	d := openDashboard(t)
	d.cluster.startWorker("w", "cpu")
	first, second := d.submitJob("first", 12), d.submitJob("second", 12, "what.seed=5")
	d.command("job", "watch", first)
	d.command("job", "watch", second)
	d.visit(d.site + "/compare?job=" + first + "&job=" + second)
	d.hover(lossArea, 1-.001)
	for _, key := range []string{"first", "second"} {
		j := d.cluster.showJob(key)
		d.await(fmt.Sprintf(`text('figure[data-curve=loss]').includes('%s %s: ' + +(%v).toPrecision(5))`, key, j.ID, j.Progress.Loss))
	}
	d.saveScreenshot("hover")
	d.visit(d.site + "/jobs/" + first)
	d.want(`[...document.querySelectorAll('time')].every(t => t.innerText.endsWith(' UTC')) && text('#logs .head').includes('UTC')`)

	const source = "import torch\n\nx = '<b>'\n"
	body, err := json.Marshal(object{"job": object{
		"name": "program", "what": object{"steps": 1, "program": object{"file": "a.py", "source": source}},
		"how": object{"store": filepath.Join(d.cluster.dir, "stores", "program"), "where": object{"rack": "none"}},
	}})
	noError(t, err)
	r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, d.site+"/v1/jobs", strings.NewReader(string(body)))
	noError(t, err)
	r.Header, r.Close = http.Header{"Authorization": {"Bearer " + d.token}, "Content-Type": {"application/json"}, "Idempotency-Key": {"program"}}, true
	answer, err := http.DefaultClient.Do(r)
	noError(t, err)
	noError(t, answer.Body.Close())
	d.visit(d.site + "/jobs/program")
	d.click("#program summary")
	d.want(fmt.Sprintf(`$('#program pre').textContent === %q`, source))
	d.want(`[...$('#program pre').children].filter(l => getComputedStyle(l, '::before').content === 'counter(line)').length === 3`)
	d.saveScreenshot("program")
}

// TestDashboardRefusals meets an unknown job, a selection with an ended job, and an expired token.
func TestDashboardRefusals(t *testing.T) {
	d := openDashboard(t)
	d.visit(d.site + "/jobs/job-aaaaaaaaaa")
	d.want(`text('.problem').includes('not found') && $('nav a[href="/workers"]') != null`)
	d.saveScreenshot("error")

	w := d.cluster.startWorker("w", "cpu")
	done := d.submitJob("done", 2)
	d.command("job", "watch", done)
	noError(t, w.cmd.Process.Signal(os.Interrupt))
	w.waitExit()
	queued := d.submitJob("queued", 2)
	d.visit(d.site + "/jobs")
	d.click("#list [value=" + done + "]")
	d.click("#list [value=" + queued + "]")
	d.leave(func() { d.click("[formaction='/cancel']") })
	d.want(`text('h1') === 'Cancel 1 job?' && text('main').includes('Skipped: 1 job')`)
	d.saveScreenshot("cancel")
	d.leave(func() { d.click("main button.danger") })
	if a, b := d.cluster.showJob(done).State, d.cluster.showJob(queued).State; a != "succeeded" || b != "cancelled" {
		t.Errorf("the jobs are %s and %s", a, b)
	}

	d.leave(func() { d.click(".who button") })
	d.signIn(d.issueToken("8s"))
	d.visit(d.site + "/workers")
	d.await(`$('.login') != null && text('.problem').includes('expired')`) // without a click
	d.saveScreenshot("expired")
	d.signIn(d.token)
	d.want(`location.pathname === '/workers'`)
}

// TestDashboardFollowsSweeps keeps a comparison and a sorted list open while their jobs end.
func TestDashboardFollowsSweeps(t *testing.T) {
	d := openDashboard(t)
	d.cluster.startWorker("w", "cpu")
	for i, page := range []string{"/compare?search=", "/jobs?sort=loss&search="} {
		key := fmt.Sprint("followed", i)
		id := d.submitJob(key, 1_000_000)
		d.visit(d.site + page + key)
		d.await(`text('td .state') === 'running'`)
		d.click("#choose-" + id)
		d.command("job", "cancel", id)
		d.await(`text('td .state') === 'cancelled'`)
		d.want(`$('td input').checked`)
	}
}

// TestDashboardDrainsAnyWorker drains a worker whose id has characters with a meaning in a URL.
func TestDashboardDrainsAnyWorker(t *testing.T) {
	d := openDashboard(t)
	w := d.cluster.startWorker("rack/7#a?b%", "cpu")
	d.visit(d.site + "/workers")
	d.await(`$('#workers button') != null`)
	d.runScript(`window.confirm = () => true`)
	d.leave(func() { d.click("#workers button") })
	d.want(`!$('.problem')`)
	w.waitExit()
}
