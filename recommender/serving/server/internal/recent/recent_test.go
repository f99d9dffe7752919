package recent

import (
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"os"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
	"github.com/ringleader-dev/ringleader/internal/testkit/valkeytest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(valkeytest.Lingering{M: m}) }

var start = time.Date(2025, 3, 1, 0, 0, 0, 0, time.UTC)

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func hashUser(n int) User { return sha256.Sum256(fmt.Append(nil, n)) }

func openValkey(t *testing.T) *Redis {
	r, err := OpenRedis(valkeytest.Start(t, os.Getenv(valkeytest.Variable)).URL(), "")
	noError(t, err)
	t.Cleanup(func() { noError(t, r.Close()) })
	return r
}

func readItems(t *testing.T, s Store, user User, now time.Time) (items []string) {
	t.Helper()
	entries, err := s.Read(t.Context(), user, now)
	noError(t, err)
	for _, e := range entries {
		items = append(items, e.Item)
	}
	return items
}

func TestMemoryRules(t *testing.T) { checkRules(t, NewMemory(1<<20)) }
func TestRedisRules(t *testing.T)  { checkRules(t, openValkey(t)) }

func checkRules(t *testing.T, s Store) {
	user, other := hashUser(1), hashUser(2)
	expect := func(when string, now time.Time, want ...string) {
		t.Helper()
		if got := readItems(t, s, user, now); !slices.Equal(got, want) {
			t.Errorf("%s: %q; want %q", when, got, want)
		}
	}
	timed, untimed := Action{Item: `z"`, TimeMS: 5}, Action{Item: "y"}
	noError(t, s.Add(t.Context(), user, []Action{timed, untimed, {Item: "x", TimeMS: 5}}, start))
	expect("at first", start, `z"`, "y", "x")
	noError(t, s.Add(t.Context(), user, []Action{untimed, timed}, start.Add(time.Hour)))
	expect("after a repetition", start.Add(Lifetime-time.Second), `z"`, "x", "y")
	expect("after three days", start.Add(Lifetime+time.Second), "y")

	now := start.Add(2 * Lifetime)
	var many []Action
	var latest []string
	for i := range MostActions + 20 {
		many = append(many, Action{Item: fmt.Sprint(i), TimeMS: int64(1000 - i)})
		latest = append(latest, fmt.Sprint(i))
	}
	noError(t, s.Add(t.Context(), user, SelectLatest(many, now), now))
	noError(t, s.Add(t.Context(), user, many[MostActions:], now.Add(time.Second)))
	expect("after older actions", now, latest[:MostActions]...)

	noError(t, s.Add(t.Context(), other, []Action{untimed}, now))
	noError(t, s.Forget(t.Context(), []User{user, hashUser(3)}))
	expect("after an erasure", now)
	if len(readItems(t, s, other, now)) != 1 {
		t.Error("another user is forgotten too")
	}
}

func TestRedisEqualsMemory(t *testing.T) {
	shared, own := openValkey(t), NewMemory(1<<20)
	random, now := rand.New(rand.NewPCG(1, 2)), start
	for step := range 300 {
		now = now.Add(time.Duration(1+random.IntN(4*3600)) * time.Second)
		user := hashUser(random.IntN(2))
		var actions []Action
		for range 1 + random.IntN(30) {
			a := Action{Item: fmt.Sprint(random.IntN(40)), Duration: .1}
			if random.IntN(3) > 0 {
				a.TimeMS = now.Truncate(24*time.Hour).UnixMilli() + random.Int64N(4)
			}
			actions = append(actions, a)
		}
		var got [2][]Entry
		for i, s := range []Store{shared, own} {
			noError(t, s.Add(t.Context(), user, SelectLatest(actions, now), now))
			var err error
			got[i], err = s.Read(t.Context(), user, now)
			noError(t, err)
		}
		if !slices.Equal(got[0], got[1]) {
			t.Fatalf("step %d: Redis has %v, and the memory %v", step, got[0], got[1])
		}
	}
	if left := shared.client.PTTL(t.Context(), formatKey(hashUser(0))).Val(); left <= Lifetime-time.Hour || left > Lifetime {
		t.Errorf("a key expires in %v; want %v", left, Lifetime)
	}
}

func TestMillionUsersStayWithinTheLimit(t *testing.T) {
	slowtest.Mark(t)
	const limit, users = 16 << 20, 1_000_000
	measureHeap := func() int {
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return int(stats.HeapAlloc)
	}
	before, m := measureHeap(), NewMemory(limit)
	for u := range users {
		noError(t, m.Add(t.Context(), hashUser(u), []Action{{Item: fmt.Sprint("item", u)}}, start))
	}
	if heap := measureHeap() - before; heap > limit || heap < limit/2 {
		t.Errorf("the store takes %d bytes; want most of %d", heap, limit)
	}
	if len(readItems(t, m, hashUser(0), start)) != 0 || len(readItems(t, m, hashUser(users-1), start)) != 1 {
		t.Error("the store has not dropped the oldest users first")
	}
	m.DropExpired(start.Add(Lifetime))
	if bytes, _ := m.Usage(); bytes != 0 {
		t.Errorf("expired actions take %d bytes", bytes)
	}
}

func TestWrongURLsAreNotQuoted(t *testing.T) {
	for _, url := range []string{
		"redis://:secret%@localhost", "redis://:secret/x@localhost", "redis://secret:1#x@localhost", "redis://secret:1?x@localhost",
		"http://:secret@localhost", "redis://:secret@localhost/x", "redis://:secret@", "secret",
	} {
		if err := CheckURL(url); err == nil || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: %v; want an error without the password", url, err)
		}
	}
	noError(t, CheckURL("rediss://shop:se%2Fcret@localhost:6380/2"))
}
