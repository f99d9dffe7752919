package fates

import (
	"bytes"
	"compress/flate"
	"encoding/binary"
	"math"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/internal/identity"
	"github.com/ringleader-dev/ringleader/internal/identity/identitytest"
)

// recording is what was sent between the processes of a cluster.
type recording struct {
	mu    sync.Mutex
	all   bytes.Buffer
	large bytes.Buffer // the pieces that are large enough for gradients and states
}

const largePiece = 4 << 10

func (r *recording) add(b []byte) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.all.Write(b)
	if len(b) >= largePiece {
		r.large.Write(b)
	}
}

// compressed returns how much smaller a text becomes. Encrypted text stays as large as it is.
func compressed(t *testing.T, text []byte) float64 {
	t.Helper()
	var out bytes.Buffer
	w, err := flate.NewWriter(&out, flate.HuffmanOnly)
	if err == nil {
		_, err = w.Write(text)
	}
	if err == nil {
		err = w.Close()
	}
	if err != nil {
		t.Fatal(err)
	}
	return float64(out.Len()) / float64(len(text))
}

// someFloats returns the bytes of random float32 with a normal distribution.
func someFloats() (b []byte) {
	rng := rand.New(rand.NewPCG(1, 2))
	for range 1 << 16 {
		b = binary.LittleEndian.AppendUint32(b, math.Float32bits(float32(rng.NormFloat64())))
	}
	return b
}

// TestNothingTravelsInClear records all connections of a cluster in which a job is submitted and
// trained, and a worker joins and copies the state.
func TestNothingTravelsInClear(t *testing.T) {
	testCluster(t, func(c *cluster) {
		var r recording
		c.net.Tap(r.add)
		key := identity.NewClusterKey()
		c.useKeyFile(filepath.Join(c.TempDir(), "token"), key)
		ci, _, err := c.keys.NewToken(identity.Submitter, "ci", "", time.Now().Add(time.Hour))
		if err != nil {
			t.Fatal(err)
		}
		keys, err := identity.NewKeyring(ci)
		if err != nil {
			t.Fatal(err)
		}
		person := c.newClient("laptop", identitytest.Admin(t, keys))
		defer person.Close()
		ws := c.startWorkers([]string{"w0", "w1"}, 3, 5)
		j := c.submitJob(2, "how.workers.max=3")
		if _, err := person.Get(c.Context(), j.Id); err != nil {
			t.Fatal(err)
		}
		c.waitAtStep(3, ws...)
		c.startWorker("w2")
		c.resumeWithJoiner(3, 5, ws...)
		c.waitForSuccess(j)

		r.mu.Lock()
		defer r.mu.Unlock()
		for what, secret := range map[string]string{
			"the cluster key": strings.TrimPrefix(string(key), "rlk1."), "a token": string(ci)[5:60], "the job's id": j.Id, "the job's text": "users_per_shard", "the store": "mem://",
		} {
			if bytes.Contains(r.all.Bytes(), []byte(secret)) {
				t.Errorf("%s travels in clear", what)
			}
		}
		if r.large.Len() < 100<<10 {
			t.Errorf("only %d bytes of gradients and states were recorded", r.large.Len())
		}
		const random = .99 // numbers in clear become smaller, since their exponents are alike
		if ratio := compressed(t, someFloats()); ratio > random {
			t.Errorf("numbers in clear compress to %.3f, want less than %v", ratio, random)
		}
		if ratio := compressed(t, r.large.Bytes()); ratio < random {
			t.Errorf("%d bytes of gradients and states compress to %.3f: they are not encrypted", r.large.Len(), ratio)
		}
	})
}
