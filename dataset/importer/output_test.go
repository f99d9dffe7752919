//go:build !lean

package importer_test

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/importer"
	"github.com/ringleader-dev/ringleader/internal/objection"
	"github.com/ringleader-dev/ringleader/internal/testkit/powercut"
)

func wantDataset(t *testing.T, dir string) {
	t.Helper()
	for _, err := range dataset.Check(t.Context(), dataset.Dir(dir)) {
		t.Errorf("check %s: %v", dir, err)
	}
}

// TestPowerCut cuts the power right after an import into a new folder and into an empty volume.
func TestPowerCut(t *testing.T) {
	disk := powercut.NewDisk(t)
	o := options(t, put(t, "log.csv", log))
	o.Out = filepath.Join(disk.Dir, "new", "shop")
	if _, err := importer.Import(t.Context(), o); err != nil {
		t.Fatal(err)
	}
	wantDataset(t, filepath.Join(disk.Cut(t), "new", "shop"))

	volume := powercut.NewDisk(t)
	o.Out = volume.Dir // with its lost+found
	if _, err := importer.Import(t.Context(), o); err != nil {
		t.Fatal(err)
	}
	wantDataset(t, volume.Cut(t))

	draft, _ := makeDraft(t)
	shop := filepath.Join(disk.Dir, "completed")
	if err := os.CopyFS(shop, os.DirFS(draft)); err != nil {
		t.Fatal(err)
	}
	if _, err := importer.Complete(t.Context(), shop, objection.Waivers{}); err != nil {
		t.Fatal(err)
	}
	wantDataset(t, filepath.Join(disk.Cut(t), "completed"))
}

// TestExistingFolder imports into an empty folder, by its name and through a link.
func TestExistingFolder(t *testing.T) {
	o := options(t, put(t, "log.csv", log))
	o.Out = t.TempDir()
	imported(t, o)
	link := filepath.Join(t.TempDir(), "link")
	if err := os.Symlink(t.TempDir(), link); err != nil {
		t.Fatal(err)
	}
	o.Out = link
	imported(t, o)
}

// TestLinkedFolders imports a folder through a link, and refuses a link to a folder in the folder,
// whose rows would be missing.
func TestLinkedFolders(t *testing.T) {
	dir := filepath.Dir(put(t, "log.csv", log))
	link := filepath.Join(t.TempDir(), "link")
	if err := os.Symlink(dir, link); err != nil {
		t.Fatal(err)
	}
	imported(t, options(t, link))
	if err := os.Symlink(t.TempDir(), filepath.Join(dir, "more")); err != nil {
		t.Fatal(err)
	}
	if _, err := importer.Import(t.Context(), options(t, link)); err == nil || !strings.Contains(err.Error(), "link/more: the import does not follow this link") {
		t.Errorf("a link in the folder: %v", err)
	}
}

// killedVariable names the output folder of the import that TestKilledImport kills.
const killedVariable = "RINGLEADER_TEST_IMPORT"

// TestKilledImport kills an import in the middle. The next one removes the remains and succeeds.
func TestKilledImport(t *testing.T) {
	source := put(t, "log.csv", log)
	if out := os.Getenv(killedVariable); out != "" {
		o := options(t, source)
		o.Out = out
		o.Log = func(string) { killSelf() }
		_, err := importer.Import(t.Context(), o)
		t.Fatalf("the import was not killed: %v", err)
	}
	o := options(t, source)
	child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestKilledImport$")
	child.Env = append(os.Environ(), killedVariable+"="+o.Out)
	var exit *exec.ExitError
	if out, err := child.CombinedOutput(); !errors.As(err, &exit) || exit.Exited() {
		t.Fatalf("the child ended with %v: %s", err, out)
	}
	// As if the import had been killed while it published its files.
	for _, name := range []string{dataset.ItemsName, dataset.VectorsName} {
		if err := os.WriteFile(filepath.Join(o.Out, name), []byte("old"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if errs := dataset.Check(t.Context(), dataset.Dir(o.Out)); len(errs) != 1 {
		t.Errorf("problems %v; want that there is no data set", errs)
	}
	imported(t, o)
	entries, err := os.ReadDir(o.Out)
	if err != nil || len(entries) != 6 {
		t.Errorf("the folder has %v, %v; want the 6 files of a data set", entries, err)
	}
	if _, err := importer.Import(t.Context(), o); err == nil || !strings.Contains(err.Error(), "the folder is not empty") {
		t.Errorf("import over a data set: %v", err)
	}
}

func killSelf() {
	if p, err := os.FindProcess(os.Getpid()); err == nil {
		_ = p.Kill()
	}
	select {} // the signal arrives at once
}
