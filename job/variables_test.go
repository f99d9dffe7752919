package job_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/job"
)

func parseWithVariables(env, secrets string, set ...string) (job.Spec, error) {
	const file = "what: {program: {file: t.py, env: %s}, steps: 1}\nhow: {secrets: %s}"
	s, _, err := job.ParseWithNotes(fmt.Appendf(nil, file, env, secrets), "/jobs", set...)
	return s, err
}

// TestVariablesDecideTheDigest: public variables may change the result, and secrets must not.
func TestVariablesDecideTheDigest(t *testing.T) {
	s, err := parseWithVariables("{B: 007, EOS_TOKEN: a=b}", "[]", "what.program.env.A=1", "how.secrets=[HF_TOKEN, KEY]")
	if got := fmt.Sprint(s.What.Program.Env.Entries(), s.How.Secrets.List()); err != nil || got != "[A=1 B=007 EOS_TOKEN=a=b] [HF_TOKEN KEY]" {
		t.Fatalf("%s, %v", got, err)
	}
	text, _ := job.Canonical(s)
	if again, err := job.FromCanonical(text); err != nil || again != s {
		t.Errorf("%s was read as %v, %v", text, again, err)
	}
	plain, _ := parseWithVariables("{}", "[]")
	secret, _ := parseWithVariables("{}", "[HF_TOKEN]")
	if d := plain.What.Digest(); d == s.What.Digest() || d != secret.What.Digest() {
		t.Errorf("digests: %v plain, %v with variables, %v with a secret", d, s.What.Digest(), secret.What.Digest())
	}
}

func TestBadVariables(t *testing.T) {
	for _, c := range [][3]string{
		{"{OMP_NUM_THREADS: 8}", "[]", "reserved"},
		{"{}", "[PATH]", "reserved"},
		{"{}", "[RINGLEADER_TOKEN_FILE]", "reserved"},
		{"{HF_TOKEN: hunter2}", "[]", "want the name in how.secrets"},
		{"{A: 1}", "[A]", "in how.secrets too"},
		{`{A: "\0"}`, "[]", "NUL"},
		{"{A: [1]}", "[]", "a list"},
		{"{}", "[A, A]", "twice"},
		{"{}", "[a-b]", "letters, digits and underscores"},
		{"{}", "[HF_TOKEN=hunter2]", "want the name alone"},
		{"{}", "{HF_TOKEN: hunter2}", "no list of names"},
	} {
		if _, err := parseWithVariables(c[0], c[1]); err == nil || !strings.Contains(err.Error(), c[2]) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("env %s, secrets %s: %v; want %q and no value", c[0], c[1], err, c[2])
		}
	}
}

func TestSecretsDoNotPrint(t *testing.T) {
	s, err := job.ReadSecrets("A\nB", []string{"A=hunter2", "C=other"})
	if err == nil || !strings.Contains(err.Error(), "B is not set") || len(s.Entries()) != 1 {
		t.Errorf("%q, %v; want A, and an error for B", s.Entries(), err)
	}
	if text := fmt.Sprintf("%v %+[1]v %#[1]v", job.PinRequest{Secrets: s}); strings.Contains(text, "hunter2") {
		t.Errorf("a request prints as %s", text)
	}
}
