package recommend

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"io"
	"log/slog"
	"math/big"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/worker/device/devices"
)

// writeCertificate writes a certificate for 127.0.0.1 and its key. pool trusts the certificate.
func writeCertificate(t *testing.T) (cert, key string, pool *x509.CertPool) {
	t.Helper()
	dir := t.TempDir()
	secret, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	noError(t, err)
	template := &x509.Certificate{SerialNumber: big.NewInt(1), IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}, NotAfter: time.Now().Add(time.Hour)}
	text, err := x509.CreateCertificate(rand.Reader, template, template, secret.Public(), secret)
	noError(t, err)
	parsed, err := x509.ParseCertificate(text)
	noError(t, err)
	pool = x509.NewCertPool()
	pool.AddCert(parsed)
	secretText, err := x509.MarshalPKCS8PrivateKey(secret)
	noError(t, err)
	cert, key = filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem")
	noError(t, os.WriteFile(cert, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: text}), 0o600))
	noError(t, os.WriteFile(key, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: secretText}), 0o600))
	return cert, key, pool
}

// TestServeWithTLS starts a server as for other machines, and sends requests with and without the
// password.
func TestServeWithTLS(t *testing.T) {
	data, run := untrainedRun(t)
	cert, key, pool := writeCertificate(t)
	password := filepath.Join(t.TempDir(), "password")
	noError(t, os.WriteFile(password, []byte("correct horse battery\n"), 0o600))
	o := ServeOptions{Checkpoint: run, Data: data, AsOf: "end", Listen: "127.0.0.1:0", Cert: cert, Key: key, Password: password,
		Queue: 8, Deadline: time.Minute, Reload: time.Minute, Device: devices.DeviceOptions{Name: "cpu"}, Placement: "device"}
	ctx, cancel := context.WithCancel(t.Context())
	ready, ended := make(chan string, 1), make(chan error, 1)
	go func() {
		ended <- Serve(ctx, opener, o, slog.New(slog.DiscardHandler), func(url string) { ready <- url }, io.Discard)
	}()
	defer func() {
		cancel()
		noError(t, <-ended)
	}()
	var url string
	select {
	case url = <-ready:
	case err := <-ended:
		ended <- nil
		t.Fatal(err)
	}
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: pool}, ForceAttemptHTTP2: true}
	defer transport.CloseIdleConnections()
	client := &http.Client{Transport: transport}
	for given, want := range map[string]int{"": http.StatusUnauthorized, "correct horse battery": http.StatusOK} {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, url+"v1/recommend", strings.NewReader(`{"user": "user000001"}`))
		noError(t, err)
		if given != "" {
			r.SetBasicAuth("shop", given)
		}
		answer, err := client.Do(r)
		noError(t, err)
		noError(t, answer.Body.Close())
		if answer.StatusCode != want || answer.ProtoMajor != 2 {
			t.Errorf("password %q: %s with %s, want status %d with HTTP/2", given, answer.Status, answer.Proto, want)
		}
	}
}

func TestServeAnnouncesOnlyARealFit(t *testing.T) {
	data, run := untrainedRun(t)
	announces := func() bool {
		o := ServeOptions{Checkpoint: run, Data: data, AsOf: "end", Listen: "127.0.0.1:0",
			Queue: 8, Deadline: time.Minute, Reload: time.Minute, Device: devices.DeviceOptions{Name: "cpu"}, Placement: "device"}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		var told strings.Builder
		noError(t, Serve(ctx, opener, o, slog.New(slog.DiscardHandler), func(string) { cancel() }, &told))
		return strings.Contains(told.String(), "fitting the score")
	}
	if !announces() {
		t.Error("the server fitted a score without saying so")
	}
	c, err := opener.Stores.LoadCheckpoint(t.Context(), run, io.Discard)
	noError(t, err)
	terms := filepath.Join(run, termsName(c))
	noError(t, os.MkdirAll(filepath.Dir(terms), 0o755))
	noError(t, os.WriteFile(terms, []byte(`{"terms": {"next": 1, "trend": 1}, "version": 2}`), 0o644))
	if announces() {
		t.Error("the server announced a fit, although the run has stored terms")
	}
}

func TestServeRefusesFlags(t *testing.T) {
	data, run := untrainedRun(t)
	short := filepath.Join(t.TempDir(), "password")
	noError(t, os.WriteFile(short, []byte("secret"), 0o600))
	for _, c := range []struct {
		name   string
		change func(*ServeOptions)
		code   int
		want   string
	}{
		{"no port", func(o *ServeOptions) { o.Listen = "127.0.0.1" }, exitcode.Usage, "want HOST:PORT"},
		{"all addresses", func(o *ServeOptions) { o.Listen = ":0" }, exitcode.Usage, "want a loopback address, or --tls-cert"},
		{"all addresses with a password in clear", func(o *ServeOptions) { o.Listen, o.Password = ":0", short }, exitcode.Usage, "want a loopback address, or --tls-cert"},
		{"half of a certificate", func(o *ServeOptions) { o.Cert = "cert.pem" }, exitcode.Usage, "want both or none"},
		{"short password", func(o *ServeOptions) { o.Password = short }, exitcode.Input, "6 characters; want at least 16"},
		{"no queue", func(o *ServeOptions) { o.Queue = 0 }, exitcode.Usage, "--queue 0"},
		{"no model", func(o *ServeOptions) { o.Checkpoint = "" }, exitcode.Usage, "--checkpoint, --ranker: want a model that finds items"},
		{"weights without a ranker", func(o *ServeOptions) { o.RankBy = "click" }, exitcode.Usage, "--rank-by click: want none without --ranker"},
		{"data without requests", func(o *ServeOptions) { o.Ranker = run }, exitcode.Input, "it has no ranking requests"},
		{"arms without an experiment", func(o *ServeOptions) { o.Arms = []string{"a=none"} }, exitcode.Usage, "want them with --experiment NAME"},
		{"an arm without a run", func(o *ServeOptions) { o.Experiment, o.Arms = "e", []string{"a=none", "b"} }, exitcode.Usage, "--arm b: want NAME=RUN"},
		{"a ranker beside arms", func(o *ServeOptions) { o.Experiment, o.Ranker = "e", run }, exitcode.Usage, "want none with --experiment"},
		{"a log below a file", func(o *ServeOptions) { o.Served = short + "/pages" }, exitcode.Input, "--served"},
		{"unknown placement", func(o *ServeOptions) { o.Placement = "gpu" }, exitcode.Usage, `--placement: placement is "gpu": want one of [device lookup projection mixed]`},
		{"placement without a GPU", func(o *ServeOptions) { o.Placement = "mixed" }, exitcode.Usage, "allowed with a GPU"},
		{"data with longer vectors", func(o *ServeOptions) { o.Data, o.TowersOnly = wideData(t), false }, exitcode.Input, "other item vectors"},
		{"unknown time", func(o *ServeOptions) { o.AsOf = "spring" }, exitcode.Usage, "--as-of"},
		{"no checkpoint", func(o *ServeOptions) { o.Checkpoint = t.TempDir() }, exitcode.Input, "--checkpoint"},
	} {
		o := ServeOptions{Checkpoint: run, Data: data, AsOf: "end", Listen: "127.0.0.1:0", Queue: 8, Deadline: time.Second, TowersOnly: true, Device: devices.DeviceOptions{Name: "cpu"}, Placement: "device"}
		c.change(&o)
		err := Serve(t.Context(), opener, o, slog.New(slog.DiscardHandler), func(string) { t.Errorf("%s: the server has started", c.name) }, io.Discard)
		if exitcode.Of(t.Context(), err) != c.code || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v; want exit code %d, %q", c.name, err, c.code, c.want)
		}
	}
}

// TestReloadOtherData: a newer checkpoint may come from a job with other data, whose vectors the
// model would misread. The server notes this as for its first checkpoint.
func TestReloadOtherData(t *testing.T) {
	url, run := untrainedRun(t)
	data, closeData, err := opener.OpenData(t.Context(), url)
	noError(t, err)
	defer func() { noError(t, closeData()) }()
	var notes strings.Builder
	s := &modelSource{opener: opener, flag: "--checkpoint ", runURL: run, data: data, towersOnly: true, warn: &notes}
	first, err := s.loadFirst(t.Context())
	noError(t, err)
	if notes.Len() > 0 {
		t.Errorf("note for the same data: %s", &notes)
	}
	c, err := opener.Stores.LoadCheckpointWithJob(t.Context(), run, io.Discard)
	noError(t, err)
	spec := c.Job
	spec.What.DataDigest = strings.Repeat("ab", 32)
	c.State.Job, c.State.Step = spec.What.Digest(), 2
	writeCheckpoint(t, run, c.State, spec)
	next, err := s.loadNext(t.Context())
	if err != nil || next == nil || next.Step != 2 || first.Step != 1 || !strings.Contains(notes.String(), "trained on data set abab") {
		t.Errorf("%+v, %v, notes %q", next, err, &notes)
	}
}
