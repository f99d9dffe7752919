package cli

import (
	"io"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

// TestResultWithoutFile: a result appears on standard output if its file cannot be written.
func TestResultWithoutFile(t *testing.T) {
	var out strings.Builder
	cmd := &cobra.Command{}
	cmd.SetOut(&out)
	err := WriteResult(cmd, filepath.Join(t.TempDir(), "missing", "x.json"), 1, func(w io.Writer) error {
		_, err := io.WriteString(w, "Recall@10 0.2")
		return err
	})
	if err == nil || !strings.Contains(err.Error(), "--json: ") || out.String() != "Recall@10 0.2" {
		t.Errorf("printed %q, %v", out.String(), err)
	}
}
