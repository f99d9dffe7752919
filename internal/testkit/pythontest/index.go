package pythontest

import (
	"archive/zip"
	"bytes"
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strings"
	"sync"
	"testing"
)

// Index is a package index on the loopback interface (PEP 503).
type Index struct {
	*httptest.Server
	Python string // the interpreter on which environments are built

	mu         sync.Mutex
	wheels     map[string][]byte // by file name
	downloads  int
	onDownload func()
	failures   int
	login      string // USER:PASSWORD; empty: the index is open
}

// StartIndex starts an index, and sets the variables with which the test's processes find uv and
// only this index. Its package "numerics" makes the NumPy of the test's Python importable, so no
// test needs the internet.
func StartIndex(t *testing.T) *Index {
	t.Helper()
	x := &Index{Python: NumPy(t), wheels: map[string][]byte{}}
	uv := filepath.Join(filepath.Dir(x.Python), "uv")
	if _, err := os.Stat(uv); err != nil {
		t.Skipf("RINGLEADER_PYTHON has no uv beside it; scripts/python-venv.sh makes one that has: %v", err)
	}
	site, err := exec.Command(x.Python, "-c", "import sysconfig; print(sysconfig.get_path('purelib'))").Output()
	if err != nil {
		t.Fatal(err)
	}
	x.Server = httptest.NewServer(x)
	t.Cleanup(x.Close)
	x.Publish("numerics", "1", "numerics.pth", string(site))
	t.Setenv("PATH", os.Getenv("PATH")+":"+filepath.Dir(uv))
	t.Setenv("UV_DEFAULT_INDEX", x.URL+"/simple")
	t.Setenv("UV_PYTHON_DOWNLOADS", "never")
	t.Setenv("UV_HTTP_RETRIES", "0")
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	return x
}

// Publish adds a version of a package that has one file.
func (x *Index) Publish(name, version, file, text string) {
	info := fmt.Sprintf("%s-%s.dist-info/", name, version)
	var wheel bytes.Buffer
	archive := zip.NewWriter(&wheel)
	for name, content := range map[string]string{
		file:              text,
		info + "METADATA": fmt.Sprintf("Metadata-Version: 2.1\nName: %s\nVersion: %s\n", name, version),
		info + "WHEEL":    "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n",
		info + "RECORD":   fmt.Sprintf("%s,,\n%sMETADATA,,\n%[2]sWHEEL,,\n%[2]sRECORD,,\n", file, info),
	} {
		w, _ := archive.Create(name) // a buffer takes all
		_, _ = w.Write([]byte(content))
	}
	_ = archive.Close()
	x.mu.Lock()
	defer x.mu.Unlock()
	x.wheels[fmt.Sprintf("%s-%s-py3-none-any.whl", name, version)] = wheel.Bytes()
}

// Downloads returns the number of requests for wheels.
func (x *Index) Downloads() int {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.downloads
}

// OnDownload makes the index call f before it sends a wheel.
func (x *Index) OnDownload(f func()) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.onDownload = f
}

// Fail makes the index answer the next requests with the status 503.
func (x *Index) Fail(requests int) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.failures = requests
}

// RequireLogin makes the index answer requests without this login with the status 401.
func (x *Index) RequireLogin(user, password string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.login = user + ":" + password
}

// ServeHTTP implements http.Handler.
func (x *Index) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	x.mu.Lock()
	if x.failures--; x.failures >= 0 {
		x.mu.Unlock()
		w.WriteHeader(http.StatusServiceUnavailable)
		return
	}
	if user, password, _ := r.BasicAuth(); x.login != "" && x.login != user+":"+password {
		x.mu.Unlock()
		w.WriteHeader(http.StatusUnauthorized)
		return
	}
	name, before := path.Base(r.URL.Path), x.onDownload
	wheel, page := x.wheels[name], ""
	for file, content := range x.wheels {
		if strings.HasPrefix(file, name+"-") {
			page += fmt.Sprintf(`<a href="/wheels/%s#sha256=%x">%[1]s</a>`, file, sha256.Sum256(content))
		}
	}
	if wheel != nil {
		x.downloads++
	}
	x.mu.Unlock()
	switch {
	case wheel != nil:
		if before != nil {
			before()
		}
		_, _ = w.Write(wheel)
	case page != "":
		w.Header().Set("Content-Type", "text/html")
		fmt.Fprint(w, page)
	default:
		http.NotFound(w, r)
	}
}

// Lock writes a pyproject.toml with some dependencies into a folder, and its uv.lock.
func (x *Index) Lock(t *testing.T, dir string, dependencies ...string) {
	t.Helper()
	text := fmt.Sprintf("[project]\nname = \"study\"\nversion = \"1\"\nrequires-python = \">=3.11\"\ndependencies = [\"%s\"]\n",
		strings.Join(dependencies, `", "`))
	if err := os.WriteFile(filepath.Join(dir, "pyproject.toml"), []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command("uv", "lock", "--no-cache", "--directory", dir, "--python", x.Python).CombinedOutput(); err != nil {
		t.Fatalf("uv lock: %v\n%s", err, out)
	}
}
