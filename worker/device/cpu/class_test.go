package cpu

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// TestReleasedSource restores the source of version 0.9, as its hash confirms, and checks that the
// compiler sees the same text in both, apart from the corrections for later versions of oneDNN.
func TestReleasedSource(t *testing.T) {
	if got := hashSource(source); got != editedHash {
		t.Fatalf("the C source has the hash %s, want %s; if the numerics class is meant to change, remove editedHash and this test", got, editedHash)
	}
	released := t.TempDir()
	if err := os.CopyFS(released, source); err != nil {
		t.Fatal(err)
	}
	removeStrideCorrection(t, released)
	removeZeroedGaps(t, released)
	if got := hashSource(os.DirFS(released)); got != releasedArmHash {
		t.Fatalf("without the corrections, the source has the hash %s; expected %s", got, releasedArmHash)
	}
	text, err := source.ReadFile("state.c")
	if err != nil {
		t.Fatal(err)
	}
	text = bytes.Replace(text, []byte("(__VA_ARGS__);\n#endif"), []byte("(__VA_ARGS__)\n#endif"), 1)
	if err := os.WriteFile(filepath.Join(released, "state.c"), text, 0o600); err != nil {
		t.Fatal(err)
	}
	if got := hashSource(os.DirFS(released)); got != releasedHash {
		t.Fatalf("the restored source has the hash %s, want %s", got, releasedHash)
	}
	if !bytes.Equal(preprocessState(t, "."), preprocessState(t, released)) {
		t.Error("the edit of state.c changes what amd64 compiles")
	}
	if class := numericsClass(); !strings.HasSuffix(class, "-"+releasedHash) {
		t.Errorf("class %s, want the hash %s", class, releasedHash)
	}
}

// removeStrideCorrection removes the code that only a oneDNN after 3.2 gets.
func removeStrideCorrection(t *testing.T, dir string) {
	t.Helper()
	text, err := source.ReadFile("primitive.c")
	if err != nil {
		t.Fatal(err)
	}
	correction := regexp.MustCompile(`#if DNNL_VERSION_MAJOR \* 100 \+ DNNL_VERSION_MINOR > 302\n[^#]*#endif\n+`)
	if err := os.WriteFile(filepath.Join(dir, "primitive.c"), correction.ReplaceAll(text, nil), 0o600); err != nil {
		t.Fatal(err)
	}
}

// removeZeroedGaps removes the one statement that writes between the rows of an operand.
func removeZeroedGaps(t *testing.T, dir string) {
	t.Helper()
	text, err := source.ReadFile("gemm.c")
	if err != nil {
		t.Fatal(err)
	}
	const statement = "memset(to + m.cols, 0, (size_t)(o.ld - m.cols) * sizeof *to);\n"
	withComment := regexp.MustCompile(`\t+//.*\n\t+` + regexp.QuoteMeta(statement))
	if err := os.WriteFile(filepath.Join(dir, "gemm.c"), withComment.ReplaceAll(text, nil), 0o600); err != nil {
		t.Fatal(err)
	}
}

func preprocessState(t *testing.T, dir string) []byte {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "gcc", "-std=c11", "-O3", "-E", "state.c")
	cmd.Dir = dir
	text, err := cmd.Output()
	if err != nil {
		t.Fatal(err)
	}
	return text
}
