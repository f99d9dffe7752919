package e2e

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

// reportCharts moves the cursor over the loss, and reports what the page's charts show as an error,
// which inspectPage returns.
const reportCharts = `<script>
const loss = plots.find(p => p.name === 'loss');
loss.chart.batch(u => u.setCursor({left: u.valToPos(3, 'x'), top: 50}));
const shown = [...loss.node.querySelectorAll('.values div')].map(line => line.textContent.replace(/.*\/|: [\d.]+$/g, ''));
const lengths = loss.curves.slice(1).map(values => values.filter(v => v != null).length);
const undrawn = document.querySelectorAll('figure[data-curve]').length - document.querySelectorAll('figure canvas').length;
loss.node.querySelector('.values').replaceChildren();
throw new Error(['charts', shown, lengths, undrawn].join(' '));
</script>`

// TestComparisonPage draws two local runs of different lengths, one with markup in its name.
func TestComparisonPage(t *testing.T) {
	slowtest.Mark(t)
	browser, dir := findBrowser(t), t.TempDir()
	job, file := writeJob(t, 8), filepath.Join(dir, "runs.html")
	short, long := filepath.Join(dir, "short"), filepath.Join(dir, "<b>long")
	mustRun(t, "local", job, "--dir", short, "--workers", "1", "--set", "what.steps=5")
	mustRun(t, "local", job, "--dir", long, "--workers", "1")
	if out := mustRun(t, "runs", "compare", short, long, "--html", file); !strings.Contains(out, "what.steps") {
		t.Errorf("the command prints no table:\n%s", out)
	}
	page, err := os.ReadFile(file)
	noError(t, err)
	if strings.Contains(string(page), "<b>long") || !strings.Contains(string(page), "what.steps") {
		t.Error("the page has a name as markup, or lacks the setting that differs")
	}
	found := inspectPage(t, browser, strings.Replace(string(page), "</body>", reportCharts+"</body>", 1))
	problems := slices.DeleteFunc(slices.Clone(found), func(p string) bool { return strings.Contains(p, "charts short,<b>long 5,8 0") })
	if len(problems) > 0 || len(found) != 4 {
		t.Errorf("each of four windows should draw both runs, and have no problem: %q", found)
	}
	for want, args := range map[string][]string{"at most 8": slices.Repeat([]string{short}, 9), "--sweep": {"--sweep", "tune"}} {
		_, stderr, err := runProgram(t, append([]string{"runs", "compare", "--html", file}, args...)...)
		if err == nil || !strings.Contains(stderr, want) {
			t.Errorf("error %v, %q; want %q", err, stderr, want)
		}
	}
}
