//go:build cuda

package blaslt

import (
	"context"
	"iter"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// files lists the supported versions in order of preference.
var files = []string{"libcublasLt.so.13", "libcublasLt.so.12"}

// packageFolders are the folders in site-packages that have the files: those of NVIDIA's packages
// nvidia-cublas and nvidia-cublas-cu12.
var packageFolders = []string{"nvidia/cu13/lib", "nvidia/cublas/lib"}

// ListFiles yields the libraries to try: only the selected one, unless that is empty.
func ListFiles(selected string) iter.Seq[string] {
	if selected != "" {
		return slices.Values([]string{selected})
	}
	return searchFiles
}

// searchFiles yields the libraries to try. Those of the system's loader come first, so that
// LD_LIBRARY_PATH chooses among several. Python starts only if no other library was taken.
func searchFiles(yield func(file string) bool) {
	for _, file := range files {
		if !yield(file) {
			return
		}
	}
	searched := map[string]bool{}
	for _, listSites := range []func() []string{listOwnSite, listPythonSites} {
		for _, site := range listSites() {
			if searched[site] {
				continue
			}
			searched[site] = true
			for i, file := range files {
				file = filepath.Join(site, packageFolders[i], file)
				if _, err := os.Stat(file); err == nil && filepath.IsAbs(file) && !yield(file) {
					return
				}
			}
		}
	}
}

// listOwnSite returns the site-packages into which the wheel has put this binary, if it has.
func listOwnSite() []string {
	binary, err := os.Executable()
	site, found := strings.CutSuffix(binary, "/ringleader/bin/ringleader")
	if err != nil || !found {
		return nil
	}
	// A clone has the same path, and the folder above it may be anybody's.
	if _, err := os.Stat(filepath.Join(site, "ringleader", "__init__.py")); err != nil {
		return nil
	}
	return []string{site}
}

// listPythonSites returns the site-packages of the python3 of the PATH, if there is one.
func listPythonSites() []string {
	// site is loaded before the script runs, so no file of the working directory is imported.
	const script = `import site
print(*[site.USER_SITE] * bool(site.ENABLE_USER_SITE), *site.getsitepackages(), sep="\n")`
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, "python3", "-E", "-c", script)
	cmd.WaitDelay = time.Second
	out, err := cmd.Output()
	if err != nil {
		return nil
	}
	return strings.Split(strings.TrimSpace(string(out)), "\n")
}
