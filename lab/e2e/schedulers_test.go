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

// TestExamplesOfSchedulers runs the commands of examples/schedulers for cron and for Argo: a night
// that trains, and one that only adds a day. A person cancels each job while it waits. The next
// attempt trains it.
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
	argo := func(template string, day int) <-chan error {
		week, _ := os.ReadFile(s.path("logs", ".week-data")) // the step add writes it
		command := argoCommand(t, template, day, strings.NewReplacer("/jobs/shop.yaml", s.job, "/logs", s.path("logs"),
			"s3://runs/shop", s.path("runs"), "s3://data/shop", s.path("argo"), "s3://vectors/shop", s.path("argo-vectors"),
			"{{workflow.outputs.parameters.week-data}}", strings.TrimSpace(string(week))))
		return start(command[0], command[1:]...)
	}
	const monday, week = 3, 7
	for day := 1; day <= week+1; day++ {
		s.writeLog(day, "")
	}
	noError(t, os.Mkdir(s.path("argo"), 0o777))
	pointer := s.path("logs", ".current-data")
	noError(t, os.WriteFile(pointer, []byte(s.data(0)), 0o644))

	// The model of cron is due on day 7. The nights before have failed, so it adds all their days.
	cron := start("../../examples/schedulers/nightly.sh", s.job, shopDay(week))
	cancelJob("nightly-" + shopDay(week))
	noError(t, <-argo("add", monday))
	attempt := argo("train", monday)
	cancelJob("weekly-" + shopDay(monday))
	if err := <-attempt; err == nil {
		t.Error("the attempt whose job was cancelled has succeeded")
	}
	d.startWorker("w0", "cpu")
	for _, template := range []string{"train", "embed"} {
		noError(t, <-argo(template, monday))
	}
	noError(t, <-cron)
	for _, key := range []string{"weekly-" + shopDay(monday), "nightly-" + shopDay(week)} {
		if text := show(key); !strings.Contains(text, "cancelled") || !strings.Contains(text, "retried") {
			t.Errorf("job %s was not retried:\n%s", key, text)
		}
	}
	noError(t, os.WriteFile(s.path("recalled"), []byte("s7"), 0o644))
	mustRun(t, "data", "add", strings.TrimSpace(readFile(t, pointer)), "--retire-items", s.path("recalled"), "--out", s.path("argo", "recall"))
	noError(t, os.WriteFile(pointer, []byte(s.path("argo", "recall")), 0o644))
	for _, template := range []string{"add", "train", "embed"} {
		noError(t, <-argo(template, monday+1))
	}
	published := openData(t, strings.TrimSpace(readFile(t, pointer)))
	if m := published.Meta(); len(published.RetiredItems()) != 1 || m.Actions != (shopDays+monday+1)*shopActions {
		t.Errorf("Argo has published %d actions and the retired items %v; expected all days, and the recall", m.Actions, published.RetiredItems())
	}
	for _, day := range []int{week + 1, week} { // the second call has nothing to do
		noError(t, <-start("../../examples/schedulers/nightly.sh", s.job, shopDay(day)))
	}
	list := mustRun(t, append([]string{"job", "list", "--json"}, d.flags...)...)
	if n := strings.Count(list, `"key"`); n != 2 {
		t.Errorf("%d jobs, want one for each scheduler:\n%s", n, list)
	}
	if got, want := openData(t, s.path("current-data")).Meta().Actions, int64((shopDays+week+1)*shopActions); got != want {
		t.Errorf("the published data set has %d actions, want %d", got, want)
	}
	if digestOf(t, s.path("current")) != digestOf(t, s.run(week)) {
		t.Error("the week's model is not published")
	}
	for vectors, day := range map[string]int{"vectors": week, "argo-vectors": monday} {
		want := []string{digestOf(t, s.run(day)), `"terms"`, `"score"`, "as-of-" + shopTime(day+1).Format("20060102")}
		if text := readFile(t, s.path(vectors, "embeddings.json")); !containsAll(text, want) {
			t.Errorf("%s lack one of %q:\n%s", vectors, want, text)
		}
	}
}

// argoCommand returns the command of a template in examples/schedulers/argo.yaml, with the
// values that Argo and the cluster put in on a day.
func argoCommand(t *testing.T, template string, day int, values *strings.Replacer) []string {
	t.Helper()
	_, text, _ := strings.Cut(readFile(t, "../../examples/schedulers/argo.yaml"), "- name: "+template+"\n")
	text = values.Replace(text[strings.Index(text, "args:"):strings.Index(text, "  env")])
	text = regexp.MustCompile(`\{\{.*\}\}`).ReplaceAllStringFunc(text, func(expression string) string {
		date := shopTime(day)
		if strings.Contains(expression, "Truncate(duration('168h'))") {
			date = date.Truncate(168 * time.Hour)
		}
		return date.Format(time.DateOnly)
	})
	if _, script, found := strings.Cut(text, "- |\n"); found {
		return []string{"bash", "-euc", script}
	}
	args := []string{program}
	for _, m := range regexp.MustCompile(`(?m)^ +- "?([^"\n]+)"?$`).FindAllStringSubmatch(text, -1) {
		args = append(args, m[1])
	}
	return args
}
