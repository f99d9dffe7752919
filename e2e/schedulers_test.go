package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

// TestExamplesOfSchedulers runs the commands of examples/schedulers for two nights: one of cron and
// one of Argo. A person cancels each job while it waits. The next attempt trains it.
func TestExamplesOfSchedulers(t *testing.T) {
	slowtest.Mark(t)
	d, s := startCoordinator(t), newShop(t)
	show := func(key string) string {
		out, _, _ := runProgram(t, append([]string{"job", "show", key}, d.flags...)...)
		return out
	}
	start := func(command string, args ...string) <-chan error {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), command, args...)
		cmd.Env = append(os.Environ(), "PATH="+filepath.Dir(program)+":"+os.Getenv("PATH"), "SHOP="+s.dir, "PAUSE=0",
			"RINGLEADER_COORDINATORS="+d.flags[1], "RINGLEADER_TOKEN_FILE="+d.flags[3])
		noError(t, cmd.Start())
		ended := make(chan error, 1)
		go func() { ended <- cmd.Wait() }()
		return ended
	}
	cancelJob := func(key string) {
		t.Helper()
		for deadline := time.Now().Add(limit); !strings.Contains(show(key), "waiting: 0 of min 1"); {
			if time.Now().After(deadline) {
				t.Fatalf("job %s does not wait: %s", key, show(key))
			}
		}
		mustRun(t, append([]string{"job", "cancel", key}, d.flags...)...)
	}
	argo := func(template string) []string {
		return argoArguments(t, template, shopDay(0), strings.NewReplacer("/jobs/shop.yaml", s.job, "/logs", s.path("logs"),
			"s3://runs/shop", s.path("runs"), "s3://data/shop", s.path("argo"), "s3://vectors/shop", s.path("argo-vectors"),
			"{{workflow.creationTimestamp.Y}}-{{workflow.creationTimestamp.m}}-{{workflow.creationTimestamp.d}}", shopDay(1)))
	}
	s.writeLog(1, "")
	s.writeLog(2, "")
	noError(t, os.Mkdir(s.path("argo"), 0o777))
	noError(t, os.Symlink(s.data(0), s.path("argo", shopDay(0))))

	// The night of day 1 has failed for cron, so it adds two days.
	cron := start("../examples/schedulers/nightly.sh", s.job, shopDay(2))
	cancelJob("nightly-" + shopDay(2))
	mustRun(t, argo("add")...)
	attempt := start(program, argo("train")...)
	cancelJob("nightly-" + shopDay(1))
	if err := <-attempt; err == nil {
		t.Error("the attempt whose job was cancelled has succeeded")
	}
	d.startWorker("w0", "cpu")
	for _, template := range []string{"train", "terms", "embed"} {
		noError(t, <-start(program, argo(template)...))
	}
	noError(t, <-cron)
	for _, day := range []string{shopDay(1), shopDay(2)} {
		if text := show("nightly-" + day); !strings.Contains(text, "cancelled") || !strings.Contains(text, "retried") {
			t.Errorf("the job of %s was not retried:\n%s", day, text)
		}
	}
	noError(t, <-start("../examples/schedulers/nightly.sh", s.job, shopDay(2))) // has nothing to do
	if got, want := openData(t, s.path("current-data")).Meta().Actions, int64((shopDays+2)*shopActions); got != want {
		t.Errorf("the published data set has %d actions, want %d", got, want)
	}
	for vectors, run := range map[string]string{"vectors": s.path("current"), "argo-vectors": s.run(1)} {
		if text := readFile(t, s.path(vectors, "embeddings.json")); !containsAll(text, []string{digestOf(t, run), `"terms"`}) {
			t.Errorf("%s are not those of %s:\n%s", vectors, run, text)
		}
	}
}

// argoArguments returns the arguments of a template in examples/schedulers/argo.yaml, with the
// values that Argo and the cluster put in. The only expression there is the day before.
func argoArguments(t *testing.T, template, before string, values *strings.Replacer) []string {
	t.Helper()
	_, text, _ := strings.Cut(readFile(t, "../examples/schedulers/argo.yaml"), "- name: "+template+"\n")
	text = text[strings.Index(text, "args:"):strings.Index(text, "  env")]
	text = regexp.MustCompile(`\{\{=.*\}\}`).ReplaceAllString(text, before)
	var args []string
	for _, m := range regexp.MustCompile(`(?m)^ +- "?([^"\n]+)"?$`).FindAllStringSubmatch(text, -1) {
		args = append(args, values.Replace(m[1]))
	}
	return args
}
