package job_test

import (
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/job/recspec"
)

const withProgram = `
what:
  program: {file: train.py, config: {width: 64, rate: 1.0, text: "7", parts: [1, 2.5e-7, no, ~], inner: {a: 1, b: <é&>}}}
  examples_per_shard: 3
  steps: 10
how: {python: .venv/bin/python}
`

func TestProgramJob(t *testing.T) {
	s := parse(t, withProgram, "what.program.config.width=32", "what.program.config.inner.a=x")
	want := `{"inner":{"a":"x","b":"\u003cé\u0026\u003e"},"parts":[1,2.5e-07,"no",null],"rate":1.0,"text":"7","width":32}`
	if got := s.What.Program.Config; string(got) != want {
		t.Errorf("config\n got  %s\n want %s", got, want)
	}
	if s.What.Program.File != "/jobs/train.py" || s.How.Python != "/jobs/.venv/bin/python" || s.What.UsersPerShard != 3 || s.What.Model != (recspec.Model{}) {
		t.Errorf("job %+v: want places below the file's folder, 3 examples, and no model", s)
	}
	text, err := job.Canonical(s)
	if err != nil {
		t.Fatal(err)
	}
	if again, err := job.FromCanonical(text); err != nil || again != s {
		t.Errorf("from canonical form: %v\n got  %+v\n want %+v", err, again, s)
	}
	if plain, _ := job.Canonical(parse(t, minimal)); strings.Contains(string(plain), "program") || strings.Contains(string(plain), "python") {
		t.Errorf("the canonical form of a job without a program has fields of it: %s", plain)
	}
}

// TestProjectOfJob: fields that need a project give the job one, and a submitted job comes back
// unchanged from any folder.
func TestProjectOfJob(t *testing.T) {
	for set, want := range map[string]string{
		"environment=inline": "", "environment=uv.lock": "/jobs", "include=[a, '*.json']": "/jobs", "project=..": "/",
	} {
		s := parse(t, withProgram, "what.program."+set)
		if s.What.Program.Project != want {
			t.Errorf("%s: project %q, want %q", set, s.What.Program.Project, want)
		}
		s.What.Program.Project, s.What.Program.File, s.What.Program.Archive = "", "train.py", "s3://b/projects/a/1.zip"
		text, err := job.Canonical(s)
		if err != nil {
			t.Fatal(err)
		}
		if again, err := job.FromCanonical(text); err != nil || again != s || parse(t, string(text)) != s {
			t.Errorf("%s: %v\n got  %+v\n want %+v", set, err, again, s)
		}
	}
}

// TestOrderOfExamples: each order has a digest of its own, or an error.
func TestOrderOfExamples(t *testing.T) {
	seen := map[string]string{}
	for order, want := range map[string]string{
		"": "", "shuffle: none": "", "shuffle: blocks, shuffle_block: 2": "", "shuffle: blocks, shuffle_block: 3": "",
		"stream: true": "", "stream: true, shuffle: none": "", "stream: true, shuffle_block: 2": "",
		"shuffle: blocks, shuffle_block: -1":            "what.program.shuffle_block is -1; want 1",
		"stream: true, shuffle: all":                    `what.program.shuffle is "all"; allowed: blocks, none`,
		"stream: true, shuffle: none, shuffle_block: 2": "", "stream: true, columns: true": "",
		"columns: true":                 "what.program.columns is true without what.program.stream",
		"stream: true, drop_last: true": "what.program.drop_last is true with what.program.stream",
	} {
		s, err := job.Parse([]byte("what: {steps: 1, program: {file: a.py, "+order+"}}"), "/jobs")
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s:\n got  %v\n want %s", order, err, want)
		}
		if other, ok := seen[s.What.Digest().String()]; ok && err == nil {
			t.Errorf("%s and %s have one digest", order, other)
		}
		seen[s.What.Digest().String()] = order
	}
	_, err := job.Parse([]byte("what: {epochs: 2, program: {file: a.py, stream: true}}"), "/jobs")
	if err == nil || !strings.Contains(err.Error(), `what.optimizer.schedule is "cosine" with what.epochs of a stream`) {
		t.Errorf("epochs of a stream: %v", err)
	}
}

func TestProgramJobRefuses(t *testing.T) {
	for _, c := range []struct{ set, want string }{
		{"what.program.file=train", `what.program.file is "/jobs/train"; want a Python file`},
		{"what.model.width=64", "what.program is given with values in what.task, model, loss, negatives or ranker"},
		{"what.precision=bfloat16", `what.precision is "bfloat16"; want float32`},
		{"what.program.shuffle=blocks", `what.program.shuffle_block is missing`},
		{"what.program.shuffle_block=8", `what.program.shuffle_block is 8 without what.program.shuffle blocks`},
		{"what.program.config=7", `what.program.config is "7"; want names and values`},
		{"what.program.config.rate=.nan", `what.program.config has the number .nan; want a finite one`},
		{"what.program.project=other", `what.program.project is "/jobs/other"; want a folder that contains "/jobs/train.py"`},
		{"what.program.include=[a, ../b]", `what.program.include has "../b"; want names within`},
		{"what.program.extras=[cpu]", `what.program.extras is given with the environment ""; want uv.lock or pyproject.toml`},
		{"what.program.groups=[--all]", `what.program.groups has "--all"; want names from pyproject.toml`},
		{"what.program.environment=other.py.lock", `or the program's lock file`},
		{"what.program.include=/etc", `what.program.include has "/etc"; want names within`},
		{"what.program.include=[[a]]", `what.program.include has a list; want a list of names`},
		{"what.program.environment=environment.yml", `what.program.environment is "environment.yml"; want uv.lock`},
		{"what.program.sparse=true", `what.program.sparse is true with what.optimizer.name "adamw"; want program`},
		{"how.python=\x01", `how.python is "\x01"; want a Python interpreter`},
	} {
		_, err := job.Parse([]byte(withProgram), "/jobs", c.set)
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s:\n got  %v\n want %s", c.set, err, c.want)
		}
	}
	_, err := job.Parse([]byte("what: {program: {file: a.py}, examples_per_shard: 3, users_per_shard: 3, steps: 1}"), "/jobs")
	if err == nil || !strings.Contains(err.Error(), "is given twice") {
		t.Errorf("two names of one field: %v", err)
	}
}

func TestGatheredFieldsEnterTheDigest(t *testing.T) {
	digest := func(set string) string {
		return parse(t, withProgram, "what.optimizer.name=program", set).What.Digest().String()
	}
	for set, differs := range map[string]bool{"what.program.sparse=true": true, "what.program.joint=true": true, "how.recompute=true": false} {
		if got := digest(set) != digest("what.program.sparse=false"); got != differs {
			t.Errorf("%s changes the digest: %v; want %v", set, got, differs)
		}
	}
}

func TestLargeNumbersInConfig(t *testing.T) {
	for _, value := range []string{"18446744073709551615", "-123456789012345678901234567890", `"18446744073709551615"`} {
		s := parse(t, withProgram, "what.program.config.width="+value)
		if got := string(s.What.Program.Config); !strings.HasSuffix(got, `"width":`+value+"}") {
			t.Errorf("config %s; want the width %s", got, value)
		}
	}
}

// TestAssignedConfig: --set means what the same words mean in the file.
func TestAssignedConfig(t *testing.T) {
	for value, want := range map[string]string{
		"[1, 2.0]": "[1,2.0]", "{a: '[1]'}": `{"a":"[1]"}`, "'7'": `"7"`, "{name}.csv": `"{name}.csv"`, "a: b": `"a: b"`,
	} {
		s := parse(t, withProgram, "what.program.config.width="+value)
		if got := string(s.What.Program.Config); !strings.HasSuffix(got, `"width":`+want+"}") {
			t.Errorf("%s: config %s; want the width %s", value, got, want)
		}
	}
}

// TestEnvironmentNeedsAProject: a request over gRPC can have fields that no job file gives.
func TestEnvironmentNeedsAProject(t *testing.T) {
	for _, environment := range []string{"uv.lock", "pyproject.toml", "srv/requirements.txt", "train.py.lock"} {
		spec, err := job.Parse([]byte(withProgram), "/jobs")
		if err != nil {
			t.Fatal(err)
		}
		spec.What.Program.Environment = environment
		text, err := job.Canonical(spec)
		if err == nil {
			_, err = job.FromCanonical(text)
		}
		if err == nil || !strings.Contains(err.Error(), "has no project") {
			t.Errorf("%s: %v", environment, err)
		}
	}
}
