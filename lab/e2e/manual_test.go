package e2e

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

// manualPage is a page whose commands TestManual runs.
type manualPage struct {
	path    string
	python  func(*testing.T) string
	project string   // a folder that gets a lock file for an index on the loopback
	section string   // only the commands below this heading of the second level
	without string   // a heading whose commands have a test of their own
	intro   bool     // only the commands before the first subheading
	alone   bool     // no other page runs meanwhile, because this one kills processes
	before  string   // commands that make what the page expects its reader to have
	after   string   // commands that check the result
	want    []string // patterns of the output
}

// What pages expect of their readers.
const (
	// A cluster with two workers, and a submitter's token for commands and for curl.
	haveCluster = `(umask 077; ringleader token new > cluster.key)
export RINGLEADER_COORDINATORS=127.0.0.1:7600 RINGLEADER_TOKEN_FILE=$PWD/cluster.key URL=http://127.0.0.1:7680
ringleader coordinator --bind 127.0.0.1:7600 --http 127.0.0.1:7680 --data-dir c --stores "${STORES:-$PWD/jobs}" 2> c.log &
for w in w1 w2; do ringleader worker --id $w --dir $w --allow-programs 2> $w.log & done
ringleader worker list
(umask 077; ringleader token issue --role submitter --name ada > ada.token)
export RINGLEADER_TOKEN_FILE=$PWD/ada.token TOKEN=$(cat ada.token)
`
	haveJob = `cp examples/programs/regression.py train.py
echo '{"what": {"program": {"file": "train.py", "config": {"inputs": 4, "width": 4}}, "shards": 1, "steps": 50}}' > job.yaml
jq --rawfile source train.py '.what.program.source = $source' job.yaml > job.json
`
	// The page itself has study/job.yaml, and the test writes the lock file.
	haveProject = `mkdir study/net study/configs
touch study/net/__init__.py
echo '{}' > study/configs/small.json
sed 's/config\["[a-z]*"\]/4/g' examples/programs/regression.py > study/train.py
cd study
git init -q && git add . && git -c user.name=Ada -c user.email=ada@example.com commit -qm study
`
	haveDays = `grep -v 2024-03-29 log.csv > history.csv
grep -e customer -e 2024-03-29 log.csv > day.csv
echo 'what: {steps: 4, shards: 2, model: {window: 8}}' > job.yaml
`
	haveRun = haveDays + `ringleader data import log.csv --out shop --user customer --time ordered_at --item sku
ringleader local job.yaml --set what.data=shop --dir run
export PYTHONPATH=$(realpath examples/../python)
`
	curlServer = `curl -sS --fail-with-body --retry 100 --retry-delay 1 --retry-connrefused -d '{"user": "c1"}' http://127.0.0.1:7700/v1/recommend
`
)

var manualPages = []manualPage{
	{path: "README.md", python: pythontest.Torch, alone: true, want: []string{`(?m)^identical$`, `EXAMPLE OF SHARD \d +LOSS\n1234 `}},
	{
		path: "docs/tutorial.md", python: pythontest.Torch, alone: true,
		before: `mktemp() { command mktemp "$@" -p "$PWD"; }` + "\n",
		after: `test "$(ringleader checkpoint digest jobs/job-*)" = "$(ringleader checkpoint digest alone)"
`,
		want: []string{
			`"items":\[(\{"item":"tea-[^]]*){3}\]`, `"labels"`,
			`worker w3 lost.*resumed at step \d+ on w1, w2`, `accuracy on the training data: (0\.9|1\.0)`,
		},
	},
	{path: "docs/guides/cluster/cluster.md", without: "Maintain a machine", python: pythontest.NumPy, alone: true},
	{path: "docs/guides/cluster/queues.md", python: pythontest.NumPy, before: haveCluster + "export RINGLEADER_TOKEN_FILE=cluster.key\n"},
	{
		path: "docs/guides/trainer/loss-spikes.md", python: pythontest.NumPy, before: haveCluster,
		want: []string{`equals the recorded one`, `71234 +NaN`, `saved the state before step 125`, `replaying 1 step from the checkpoint`},
	},
	{path: "docs/guides/trainer/migrating.md", python: pythontest.Torch, want: []string{`Adam has made 60 steps`}},
	{path: "docs/guides/trainer/performance.md", python: pythontest.NumPy},
	{path: "docs/guides/trainer/resuming.md", python: pythontest.NumPy},
	{
		path: "docs/guides/trainer/jobs.md", python: pythontest.NumPy,
		before: haveCluster + haveJob, after: "test -s model.safetensors\n",
	},
	{
		path: "docs/guides/trainer/sweeps.md", python: pythontest.NumPy,
		// The reader waits for a ranking before she takes the winner.
		before: haveCluster + haveJob + "ringleader job submit job.yaml --key tune --sweep what.optimizer.lr=0.01 --sweep what.seed=1 --wait\n",
		want:   []string{`sweep tune: 4 jobs, 3 of them new`},
	},
	{
		path: "docs/guides/trainer/projects.md", python: pythontest.NumPy, project: "study",
		before: haveCluster + haveProject, after: "test -s model.safetensors\ncmp train.py first/train.py\n",
	},
	{path: "docs/guides/recommender/data.md", python: pythontest.NumPy, intro: true},
	{
		path: "docs/guides/recommender/serving.md", python: pythontest.NumPy,
		before: haveRun, want: []string{`"items": ?\[`, `\['s\d+', 's\d+', 's\d+'\]`},
	},
	{path: "docs/guides/recommender/ranking.md", python: pythontest.NumPy, want: []string{`HIT@3`, `"labels"`, `"default_features"`}},
	{
		path: "docs/guides/recommender/pages.md", python: pythontest.NumPy,
		want: []string{`"items":\[\{"item":"s3","score":0\},\{"item":"s7"`, `"placed_by":"pin"`, `value of buy\n.*\nmoney .*\+\d+\.\d % \(\+[^)]*\)\n`},
	},
	{
		path: "docs/guides/recommender/daily.md", python: pythontest.NumPy,
		before: haveDays, after: curlServer, want: []string{`"items": ?\[`},
	},
}

// TestManual runs the commands of pages as they are written, each page in one shell and in a folder
// that looks like a clone. The host 127.0.0.1 is replaced by another one of the loopback, so that
// the commands cannot reach a cluster that runs on this machine.
func TestManual(t *testing.T) {
	slowtest.Mark(t)
	for _, page := range manualPages {
		t.Run(filepath.Base(page.path), func(t *testing.T) {
			// The index of a project sets variables of this process.
			if !page.alone && page.project == "" {
				t.Parallel()
			}
			page.run(t)
		})
	}
	for _, page := range recipes {
		t.Run(page.section, page.runOnEachStore)
	}
}

func (page manualPage) run(t *testing.T) {
	python := page.python(t)
	content, err := os.ReadFile("../../" + page.path)
	noError(t, err)
	text := string(content)
	if page.section != "" {
		text = findSection(t, text, page.section)
	}
	if page.without != "" {
		text = strings.Replace(text, findSection(t, text, page.without), "", 1)
	}
	if page.intro {
		text, _, _ = strings.Cut(text, "\n## ")
	}
	dir := makeClone(t)
	script := extractScript(t, text, dir)
	if script == "" {
		t.Fatal("the page has no commands")
	}
	if page.project != "" {
		pythontest.StartIndex(t).Lock(t, filepath.Join(dir, page.project), "numerics")
	}
	host, _, err := net.SplitHostPort(findFreeAddress(t))
	noError(t, err)
	script = strings.NewReplacer(
		"127.0.0.1", host,
		// A root worker runs programs as nobody, who may be unable to run the test's Python.
		" --allow-programs 2>", ` --allow-programs --program-user "$(id -un)" 2>`,
	).Replace(page.before + script + page.after)
	out, err := runScript(t, script, dir, python)
	if err != nil {
		t.Fatalf("a command of %s fails (CONTRIBUTING.md says how to mark blocks that are no commands): %v\n%s", page.path, err, out)
	}
	if repeated := regexp.MustCompile(`(?m)^note {2,}.*`).Find(out); repeated != nil {
		t.Errorf("a summary repeats a note: %s", repeated)
	}
	for _, pattern := range page.want {
		if !regexp.MustCompile(pattern).Match(out) {
			t.Errorf("the output of %s does not match %s:\n%s", page.path, pattern, out)
		}
	}
}

// findSection returns the text between a heading of the second level and the next one.
func findSection(t *testing.T, page, heading string) string {
	t.Helper()
	_, rest, ok := strings.Cut(page, "\n## "+heading+"\n")
	if !ok {
		t.Fatalf("the page has no heading %q", heading)
	}
	section, _, _ := strings.Cut(rest, "\n## ")
	return section
}

var (
	fencedBlock = regexp.MustCompile("(?ms)^(<!-- not run: [^\n]+ -->\n)?```(\\w*)\n(.*?)^```$")
	fileHeading = regexp.MustCompile(`^# ([\w/]+\.\w+)\n`)
)

// extractScript returns the blocks of a page that are tagged sh or not at all. It writes other
// blocks to dir if their first line is a comment with the name of a file.
func extractScript(t *testing.T, page, dir string) (script string) {
	t.Helper()
	for _, block := range fencedBlock.FindAllStringSubmatch(page, -1) {
		leftOut, language, code := block[1] != "", block[2], block[3]
		switch name := fileHeading.FindStringSubmatch(code); {
		case leftOut:
		case language == "" || language == "sh":
			script += code
		case name != nil:
			file := filepath.Join(dir, name[1])
			noError(t, os.MkdirAll(filepath.Dir(file), 0o755))
			noError(t, os.WriteFile(file, []byte(code), 0o644))
		}
	}
	return script
}

// makeClone returns a folder with the binary, the examples and a log.csv.
func makeClone(t *testing.T) (dir string) {
	t.Helper()
	dir = t.TempDir()
	examples, err := filepath.Abs("../../examples")
	noError(t, err)
	for name, target := range map[string]string{"bin": filepath.Dir(program), "examples": examples} {
		noError(t, os.Symlink(target, filepath.Join(dir, name)))
	}
	var log strings.Builder
	log.WriteString("customer,ordered_at,sku\n")
	for customer := range 200 {
		for order := range 8 {
			fmt.Fprintf(&log, "c%d,2024-03-%02d 10:00,s%d\n", customer, 1+4*order, customer%6*5+(customer+order)%5)
		}
	}
	noError(t, os.WriteFile(filepath.Join(dir, "log.csv"), []byte(log.String()), 0o644))
	return dir
}

// runScript runs commands until one fails. Then it stops those that run in the background.
func runScript(t *testing.T, script, dir, python string) (output []byte, err error) {
	t.Helper()
	const prologue = `trap 'status=$?; set +ex; kill $(jobs -p) 2>/dev/null; wait; exit $status' EXIT` + "\n"
	ctx, cancel := context.WithTimeout(t.Context(), 3*limit)
	defer cancel()
	cmd := exec.CommandContext(ctx, "bash", "-exo", "pipefail", "-c", prologue+script)
	cmd.Dir = dir
	cmd.Env = append(cmd.Environ(), "PYTHONDONTWRITEBYTECODE=1",
		"PATH="+strings.Join([]string{filepath.Dir(program), filepath.Dir(python), os.Getenv("PATH")}, ":"))
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	return cmd.CombinedOutput()
}
