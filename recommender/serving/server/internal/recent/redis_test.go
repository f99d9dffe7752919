package recent

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"net"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/ringleader-dev/ringleader/internal/loopback"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
	"github.com/ringleader-dev/ringleader/internal/testkit/valkeytest"
)

func openURL(t *testing.T, url string) *Redis {
	r, err := OpenRedis(url, "")
	noError(t, err)
	t.Cleanup(func() { noError(t, r.Close()) })
	return r
}

func findFreePort(t *testing.T) string {
	addresses, err := loopback.FreeAddresses(1)
	noError(t, err)
	_, port, _ := net.SplitHostPort(addresses[0])
	return port
}

func expectProbe(t *testing.T, r *Redis, wantPermanent bool, want string) {
	t.Helper()
	isPermanent, err := r.Probe(t.Context())
	if isPermanent != wantPermanent || (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
		t.Errorf("%v, permanent: %t; want %q, %t", err, isPermanent, want, wantPermanent)
	}
}

// TestProbeTriesEveryRight gives a user the rights that Needs names, and then all but one of them.
func TestProbeTriesEveryRight(t *testing.T) {
	valkey := valkeytest.Start(t, os.Getenv(valkeytest.Variable), "--databases", "1")
	admin := openURL(t, valkey.URL())
	_, listed, _ := strings.Cut(Needs, "may run ")
	listed, _, _ = strings.Cut(listed, " on the keys")
	commands := strings.Fields(strings.NewReplacer(",", "", " and", "").Replace(listed))
	for _, lacking := range append(commands, "") {
		rights := []any{"ACL", "SETUSER", "shop", "reset", "on", ">secret", "~" + keyPrefix + "*"}
		for _, command := range commands {
			if command != lacking {
				rights = append(rights, "+"+command)
			}
		}
		noError(t, admin.client.Do(t.Context(), rights...).Err())
		noError(t, admin.client.ScriptFlush(t.Context()).Err())
		limited := openURL(t, "redis://shop:secret@"+valkey.Address)
		expectProbe(t, limited, lacking != "", strings.ToLower(lacking))
		if lacking == "" {
			checkRules(t, limited)
		}
	}
	expectProbe(t, openURL(t, "redis://shop:secret@"+valkey.Address+"/1"), true, "select")
	expectProbe(t, openURL(t, valkey.URL()+"/1"), true, "DB index")
	expectProbe(t, openURL(t, "redis://:wrong@"+valkey.Address), true, "WRONGPASS")
	noError(t, admin.client.ConfigSet(t.Context(), "maxmemory", "1").Err())
	expectProbe(t, admin, false, "OOM")
	valkey.Kill()
	expectProbe(t, admin, false, "refused")
}

func TestClusterMode(t *testing.T) {
	slowtest.Mark(t)
	valkey := valkeytest.Start(t, os.Getenv(valkeytest.Variable), "--cluster-enabled", "yes", "--cluster-port", findFreePort(t))
	r := openURL(t, valkey.URL())
	expectProbe(t, r, false, "CLUSTERDOWN")
	noError(t, r.client.ClusterAddSlotsRange(t.Context(), 0, 16383).Err())
	for state := ""; !strings.Contains(state, "cluster_state:ok"); { // Valkey takes two seconds
		var err error
		state, err = r.client.ClusterInfo(t.Context()).Result()
		noError(t, err)
	}
	expectProbe(t, r, false, "")
	checkRules(t, r)
	users := []User{hashUser(1), hashUser(2), hashUser(3)}
	for _, user := range users {
		noError(t, r.Add(t.Context(), user, []Action{{Item: "a"}}, start))
	}
	noError(t, r.Forget(t.Context(), users))
	if keys := r.client.DBSize(t.Context()).Val(); keys != 0 {
		t.Errorf("%d keys remain", keys)
	}
}

// startWithTLS starts a server that has TLS on a second port, and returns that port's URL.
func startWithTLS(t *testing.T, authClients string) (_ *valkeytest.Server, url string, _ *x509.Certificate) {
	web := httptest.NewTLSServer(nil) // only for its certificate
	web.Close()
	key, err := x509.MarshalPKCS8PrivateKey(web.TLS.Certificates[0].PrivateKey)
	noError(t, err)
	path, port := filepath.Join(t.TempDir(), "both.pem"), findFreePort(t)
	both := append(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: web.Certificate().Raw}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})...)
	noError(t, os.WriteFile(path, both, 0o600))
	valkey := valkeytest.Start(t, os.Getenv(valkeytest.Variable), "--tls-port", port, "--tls-cert-file", path, "--tls-key-file", path,
		"--tls-ca-cert-file", path, "--tls-auth-clients", authClients)
	host, _, _ := net.SplitHostPort(valkey.Address)
	return valkey, "rediss://:" + valkey.Password + "@" + net.JoinHostPort(host, port), web.Certificate()
}

func TestProbeFindsWrongTLS(t *testing.T) {
	slowtest.Mark(t)
	for authClients, want := range map[string]string{"yes": "certificate required", "optional": ""} {
		valkey, url, certificate := startWithTLS(t, authClients)
		r := openURL(t, url)
		trustServer(r.client.Options().TLSConfig, certificate)
		expectProbe(t, r, want != "", want)
		expectProbe(t, openURL(t, strings.Replace(url, "rediss:", "redis:", 1)), true, "begin with rediss://")
		expectProbe(t, openURL(t, strings.Replace(valkey.URL(), "redis:", "rediss:", 1)), true, "begin with redis://")
		valkey.Kill()
		expectProbe(t, r, false, "refused")
	}
}

func TestClosedTLSConnections(t *testing.T) {
	valkey, url, certificate := startWithTLS(t, "no")
	expectProbe(t, openURL(t, url), true, "certificate")

	r := openURL(t, url)
	trustServer(r.client.Options().TLSConfig, certificate)
	noError(t, r.Add(t.Context(), hashUser(1), []Action{{Item: "a"}}, start))
	var connections []*redis.Conn
	for range 8 {
		c := r.client.Conn()
		noError(t, c.Ping(t.Context()).Err())
		connections = append(connections, c)
	}
	for _, c := range connections {
		noError(t, c.Close())
	}
	if closed, err := openURL(t, valkey.URL()).client.ClientKillByFilter(t.Context(), "TYPE", "normal").Result(); closed < 8 {
		t.Fatalf("Valkey has closed %d connections, %v", closed, err)
	}
	if items := readItems(t, r, hashUser(1), start); len(items) != 1 {
		t.Errorf("the user has %q", items)
	}
}

func trustServer(config *tls.Config, certificate *x509.Certificate) {
	config.RootCAs, config.ServerName = x509.NewCertPool(), certificate.DNSNames[0]
	config.RootCAs.AddCert(certificate)
}
