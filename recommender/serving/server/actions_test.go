//go:build !lean

package server

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"math"
	"net/http"
	"os"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/dataset/importer"
	"github.com/ringleader-dev/ringleader/internal/testkit/pagelog"
	"github.com/ringleader-dev/ringleader/internal/testkit/valkeytest"
	"github.com/ringleader-dev/ringleader/proto/servingpb"
	"github.com/ringleader-dev/ringleader/recommender/model"
)

func postActions(t *testing.T, s *server, user string, wantStatus int, actions ...Action) (answer ActionsResponse) {
	t.Helper()
	body, err := json.Marshal(ActionsRequest{User: user, Actions: actions})
	noError(t, err)
	w := send(s, "POST", "/v1/actions", string(body), nil)
	if w.Code != wantStatus {
		t.Fatalf("%.100s: status %d, %s; want %d", body, w.Code, w.Body, wantStatus)
	}
	noError(t, json.Unmarshal(w.Body.Bytes(), &answer))
	return answer
}

// serveBoth serves a retriever and a ranker on a data set of importPages.
func serveBoth(t *testing.T, dir string, change func(*Options)) *server {
	t.Helper()
	return serveData(t, openFolder(t, dir), func(o *Options) {
		o.Rankers = []*Model{newUntrainedRanker(t, o.Data)}
		change(o)
	})
}

func expectSameAnswer(t *testing.T, when string, got, want Response) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Errorf("%s: %+v\nwant %+v", when, got, want)
	}
}

func TestPostedActionsCountAsSent(t *testing.T) {
	dir := importPages(t, 9)
	for _, s := range []*server{serveData(t, openFolder(t, dir), func(*Options) {}), serveBoth(t, dir, func(*Options) {})} {
		actions := []Action{{Item: "i3", TimeMS: s.AsOfMS + 5000}, {Item: "tomorrow's"}, {Item: s.catalogue.itemID(5)}, {Item: s.catalogue.itemID(4)}}
		for _, user := range []string{"c1", "newcomer"} {
			without := mustRecommend(t, s, Request{User: user, Actions: []Action{}, SkipSeen: true})
			want := mustRecommend(t, s, Request{User: user, Actions: actions, SkipSeen: true})
			if reflect.DeepEqual(want.Items, without.Items) {
				t.Fatal("the actions change nothing")
			}
			for range 2 {
				if got := postActions(t, s, user, 200, actions...); got.Accepted != 4 || !slices.Equal(got.Unknown, []string{"tomorrow's"}) {
					t.Errorf("the confirmation is %+v", got)
				}
				expectSameAnswer(t, "posted", mustRecommend(t, s, Request{User: user, SkipSeen: true}), want)
			}
			both := mustRecommend(t, s, Request{User: user, Actions: actions, SkipSeen: true})
			if !reflect.DeepEqual(both.Items, want.Items) {
				t.Errorf("posted and sent: %+v; want %+v", both.Items, want.Items)
			}
		}
	}
}

func TestNextDataSetDoesNotRepeatPostedActions(t *testing.T) {
	dir := addToFolder(t, importPages(t, 9), importer.AddOptions{})
	s := serveData(t, openFolder(t, dir), func(*Options) {})
	stored := mustRecommend(t, s, Request{User: "c1"}).Actions
	clickMS := s.AsOfMS + 60_000
	s.now = func() time.Time { return time.UnixMilli(clickMS + 30) }
	postActions(t, s, "c1", 200, Action{Item: "i3", TimeMS: clickMS}, Action{Item: "i4"})
	before := mustRecommend(t, s, Request{User: "c1"})
	log := fmt.Sprintf("user,time,item\nc1,%d,i3\nc1,%d,i4\nc2,%d,i4\n", clickMS, clickMS+1, clickMS+1000)
	s.now = func() time.Time { return time.UnixMilli(clickMS + dayMS) }
	switchData(t, s, openFolder(t, addToFolder(t, dir, importer.AddOptions{Options: importer.Options{Sources: []string{writeText(t, log)}}})))
	if after := mustRecommend(t, s, Request{User: "c1"}); after.Actions != stored+2 || before.Actions != stored+2 {
		t.Errorf("the user has %d actions after the switch, and had %d; want %d", after.Actions, before.Actions, stored+2)
	}
}

func TestRefusedActions(t *testing.T) {
	s := serveBoth(t, importPages(t, 9), func(*Options) {})
	for body, want := range map[string]string{
		`{"actions": []}`: `user is \"\"`,
		`{"user": "c1"}`:  "actions is missing",
		`{"user": "c1", "actions": [{"item": "i1"}, {}]}`:                            `actions[1]: item is \"\"`,
		`{"user": "c1", "actions": [{"item": "i1", "time_ms": 1709251200}]}`:         "actions[0]: time_ms is 1709251200, which is in 1970",
		`{"user": "c1", "actions": [{"item": "i1", "action": "steal"}]}`:             `action is \"steal\"`,
		`{"user": "c1", "actions": [], "count": 1}`:                                  `unknown field \"count\"`,
		`{"user": "c1", "actions": [{"item": "` + strings.Repeat("x", 1025) + `"}]}`: "want an id of 1 to 1024 bytes",
	} {
		if w := send(s, "POST", "/v1/actions", body, nil); w.Code != 400 || !strings.Contains(w.Body.String(), want) {
			t.Errorf("%.80s: status %d, %s; want 400 and %s", body, w.Code, w.Body, want)
		}
	}
	if bytes, _ := s.actions.memory.Usage(); bytes != 0 {
		t.Errorf("refused requests have stored %d bytes", bytes)
	}
	postActions(t, s, strings.Repeat("x", maxBody), http.StatusRequestEntityTooLarge)
	if w := send(s, "POST", "/v1/recommend", `{"user": "c1", "time_ms": 1709251200}`, nil); w.Code != 400 || !strings.Contains(w.Body.String(), "not seconds") {
		t.Errorf("a request's time in seconds: status %d, %s", w.Code, w.Body)
	}

	connection := dialServer(t, s)
	client := servingpb.NewActionServiceClient(connection)
	call := &servingpb.AddActionsRequest{User: "newcomer", Actions: []*servingpb.Action{{Item: "i1"}}}
	if got, err := client.AddActions(t.Context(), call); err != nil || got.Accepted != 1 {
		t.Errorf("over gRPC: %v, %v", got, err)
	}
	if got, err := servingpb.NewRecommendServiceClient(connection).Recommend(t.Context(), &servingpb.RecommendRequest{User: call.User}); err != nil || got.Actions != 1 {
		t.Errorf("the next call: %v, %v", got, err)
	}
	if _, err := client.AddActions(t.Context(), &servingpb.AddActionsRequest{}); status.Code(err) != codes.InvalidArgument {
		t.Errorf("over gRPC, without a user: %v", err)
	}
	locked := newTestServer(t, func(o *Options) { o.Password = "correct horse battery" })
	postActions(t, locked, "c1", http.StatusUnauthorized)
	if _, err := servingpb.NewActionServiceClient(dialServer(t, locked)).AddActions(t.Context(), call); status.Code(err) != codes.Unauthenticated {
		t.Errorf("over gRPC, without the password: %v", err)
	}
}

func TestRankerClock(t *testing.T) {
	d := openFolder(t, importPages(t, 9))
	endMS := d.ForRanker().Meta().LastMS
	serveAt := func(clock Clock, nowMS int64) *server {
		s := servePagesAlone(t, d, clock)
		s.now = func() time.Time { return time.UnixMilli(nowMS) }
		s.setClock(s.catalogue)
		return s
	}
	ask := func(s *server, timeMS int64, actions ...Action) Response {
		return mustRecommend(t, s, Request{User: "c1", Candidates: []string{"i1", "i2", "i3"}, TimeMS: timeMS, Actions: actions})
	}
	nowMS := endMS + dayMS
	click := Action{Item: "i1", TimeMS: nowMS - 20*3600_000}
	stopped, running := serveAt(DataClock, nowMS), serveAt(AutoClock, nowMS)
	if reflect.DeepEqual(ask(stopped, 0, click), ask(stopped, nowMS, click)) {
		t.Fatal("the time of a request changes nothing")
	}
	expectSameAnswer(t, "recent data", ask(running, 0, click), ask(stopped, nowMS, click))
	expectSameAnswer(t, "the data's clock", ask(stopped, 0, click), ask(running, click.TimeMS+1, click))
	expectSameAnswer(t, "old data", ask(serveAt(AutoClock, endMS+31*dayMS), 0, click), ask(stopped, 0, click))
	expectSameAnswer(t, "old data by the wall clock", ask(serveAt(WallClock, endMS+31*dayMS), 0), ask(stopped, endMS+31*dayMS))
	expectSameAnswer(t, "an action without a time", ask(running, 0, Action{Item: "i1"}), ask(stopped, 0, Action{Item: "i1", TimeMS: nowMS}))
	expectSameAnswer(t, "a client that is late", ask(running, click.TimeMS-5000, click), ask(stopped, 0, click))

	running.now = func() time.Time { return time.UnixMilli(click.TimeMS) }
	postActions(t, running, "c1", 200, Action{Item: "i1"})
	expectSameAnswer(t, "a posted action without a time", ask(running, nowMS), ask(stopped, nowMS, click))

	retrieval := serveData(t, d, func(o *Options) { o.Clock = WallClock })
	expectSameAnswer(t, "retrieval", ask(retrieval, nowMS, Action{Item: "i1"}), ask(serveData(t, d, func(*Options) {}), 0, Action{Item: "i1"}))
}

func servePagesAlone(t *testing.T, d *dataset.Dataset, clock Clock) *server {
	return serveData(t, d, func(o *Options) {
		o.Model = nil
		o.Rankers = []*Model{newUntrainedRanker(t, d)}
		o.Clock = clock
	})
}

// countingTowers counts the users that it embeds.
type countingTowers struct {
	model.Towers
	users *atomic.Int64
}

func (c countingTowers) Users(b *dataset.Batch, out []float32) error {
	c.users.Add(int64(len(b.User)))
	return c.Towers.Users(b, out)
}

func TestVectorsAreComputedOnce(t *testing.T) {
	s := servePages(t, addLastDays(t, importPages(t, 9)), "former", true)
	var retrieved, ranked atomic.Int64
	for _, w := range s.pool.Load().workers {
		w.towers, w.embedders[0] = countingTowers{w.towers, &retrieved}, countingTowers{w.embedders[0], &ranked}
	}
	tomorrowMS := int64(pagelog.StartMS + (pagelog.Days+1)*dayMS)
	today := []Action{{Item: "i1", TimeMS: tomorrowMS - 1000}}
	var answers []Response
	for k, c := range []struct {
		request           Request
		retrieved, ranked int64
	}{
		{Request{TimeMS: tomorrowMS - 500}, 1, 1},
		{Request{TimeMS: tomorrowMS - 500}, 1, 1},
		{Request{TimeMS: tomorrowMS - 500, Actions: today}, 2, 1},
		{Request{TimeMS: tomorrowMS + 500, Actions: today}, 2, 2},
		{Request{TimeMS: tomorrowMS + 500, Actions: []Action{{Item: "i2", TimeMS: today[0].TimeMS}}}, 3, 3},
	} {
		c.request.User = "c1"
		answers = append(answers, mustRecommend(t, s, c.request))
		if retrieved.Load() != c.retrieved || ranked.Load() != c.ranked {
			t.Errorf("request %d: %d and %d embeddings; want %d and %d", k, retrieved.Load(), ranked.Load(), c.retrieved, c.ranked)
		}
	}
	expectSameAnswer(t, "from the cache", answers[1], answers[0])
}

func TestVectorCacheIsBounded(t *testing.T) {
	c := &vectorCache{newer: map[inputKey][]float32{}}
	vector := make([]float32, 1<<16)
	regular := hashInput(math.MaxInt64, &dataset.Sequence{})
	c.addVector(regular, vector)
	for i := range int64(1000) {
		c.addVector(hashInput(i, &dataset.Sequence{}), vector)
		if held := 4 * len(vector) * (len(c.newer) + len(c.older)); held > cacheBytes || c.findVector(regular) == nil {
			t.Fatalf("after %d vectors, the cache has %d bytes, or has lost one that is in use", i, held)
		}
	}
}

func TestRemovalsSurviveSwitches(t *testing.T) {
	const user, item = "user000002", "item00001"
	imported := writeSynthetic(t, 60)
	removed := addToFolder(t, imported, importer.AddOptions{RetireItems: writeText(t, item), EraseUsers: writeText(t, user)})
	s := serveData(t, openFolder(t, imported), func(*Options) {})
	click := Action{Item: item, Action: s.catalogue.meta.Types[0], Surface: s.catalogue.firstSurface()}
	postActions(t, s, user, 200, click)
	for k, c := range []struct {
		dir       string
		isOffered bool
	}{
		{removed, false}, {imported, false}, {imported, false},
		{addToFolder(t, removed, importer.AddOptions{RestoreItems: writeText(t, item)}), true}, {imported, true},
	} {
		switchData(t, s, openFolder(t, c.dir))
		for _, r := range []Request{{User: "user000001", Count: 60}, {Actions: []Action{}, Count: 60}, {User: "user000001", Candidates: []string{item}}} {
			if answer := mustRecommend(t, s, r); slices.Contains(answer.itemIDs(), item) != c.isOffered {
				t.Errorf("switch %d, %+v: %v; want the item: %t", k, r, answer.itemIDs(), c.isOffered)
			}
		}
		expectGone(t, s, user, click)
	}
}

func expectGone(t *testing.T, s *server, user string, click Action) {
	t.Helper()
	if w := send(s, "POST", "/v1/recommend", fmt.Sprintf(`{"user": %q}`, user), nil); w.Code != http.StatusNotFound {
		t.Errorf("the user gets status %d, %s", w.Code, w.Body)
	}
	if answer := mustRecommend(t, s, Request{User: user, Actions: []Action{click}}); answer.Actions != 1 {
		t.Errorf("the user has %d actions; want only that of the request", answer.Actions)
	}
	if w := send(s, "GET", "/", "", nil); w.Code != 200 || strings.Contains(w.Body.String(), user) {
		t.Errorf("the page has status %d, or names the user", w.Code)
	}
	s.forgetGoneUsers(t.Context(), goneUsers{})
	accepted := postActions(t, s, user, 200, click).Accepted
	if kept, err := s.actions.Read(t.Context(), s.catalogue.hashUser(user), s.now()); err != nil || accepted+len(kept) > 0 {
		t.Errorf("%d actions are accepted, and %v are kept: %v", accepted, kept, err)
	}
}

func TestBlockedUsersFollowTheirFile(t *testing.T) {
	file := writeText(t, "")
	s := newTestServer(t, func(o *Options) { o.BlockedUsers = file })
	user := s.catalogue.examples[0]
	before := mustRecommend(t, s, Request{User: user})
	click := Action{Item: "item00001", Action: s.catalogue.meta.Types[0], Surface: s.catalogue.firstSurface()}
	postActions(t, s, user, 200, click)
	noError(t, os.Rename(writeText(t, user), file))
	noError(t, s.readBlockedUsers())
	expectGone(t, s, user, click)
	expectGone(t, newTestServer(t, func(o *Options) { o.BlockedUsers = file }), user, click)
	noError(t, os.Rename(writeText(t, ""), file))
	noError(t, s.readBlockedUsers())
	expectSameAnswer(t, "unblocked", mustRecommend(t, s, Request{User: user}), before)
}

// lockedLog collects the log of several goroutines.
type lockedLog struct {
	sync.Mutex
	text strings.Builder
}

func (l *lockedLog) Write(line []byte) (int, error) {
	l.Lock()
	defer l.Unlock()
	return l.text.Write(line)
}

func TestServersShareValkey(t *testing.T) {
	valkey, dir := valkeytest.Start(t, os.Getenv(valkeytest.Variable)), importPages(t, 9)
	var log lockedLog
	share := func(o *Options) {
		o.Actions = valkey.URL()
		o.Queue = 64
		o.Log = slog.New(slog.NewTextHandler(&log, nil))
	}
	next := openFolder(t, addToFolder(t, dir, importer.AddOptions{EraseUsers: writeText(t, "c3")}))
	a, b := serveBoth(t, dir, share), serveBoth(t, dir, share)
	click := Action{Item: "i3", TimeMS: a.AsOfMS + 1000}
	before := mustRecommend(t, b, Request{User: "c1"})
	want := mustRecommend(t, b, Request{User: "c1", Actions: []Action{click}})
	postActions(t, a, "c1", 200, click)
	expectSameAnswer(t, "on the other server", mustRecommend(t, b, Request{User: "c1"}), want)
	if reflect.DeepEqual(want.Items, before.Items) {
		t.Fatal("the click changes nothing")
	}

	answers, stop := make(chan struct{}), make(chan struct{})
	var clients sync.WaitGroup
	for k := range 6 {
		clients.Go(func() {
			for {
				if w := send([]*server{a, b}[k%2], "POST", "/v1/recommend", `{"user": "c1"}`, nil); w.Code != 200 {
					t.Errorf("under load: status %d, %s", w.Code, w.Body)
				}
				select {
				case answers <- struct{}{}:
				case <-stop:
					return
				}
			}
		})
	}
	waitForLoad := func() {
		for range 30 {
			<-answers
		}
	}
	duringLoad := func(do func()) {
		done := make(chan struct{})
		clients.Go(func() {
			defer close(done)
			do()
		})
		for {
			select {
			case <-answers:
			case <-done:
				waitForLoad()
				return
			}
		}
	}
	waitForLoad()
	duringLoad(valkey.Kill)
	trained := *b.Rankers[0]
	trained.Trained = &dataset.RankerInputs{Encoding: b.pool.Load().rankers[0].Packer.Encoding()}
	edition := &Edition{Data: next, AsOfMS: next.Meta().LastMS, Model: newUntrainedModel(t, next), Rankers: []*Model{&trained}, Done: func(error) {}}
	b.NextEdition = func(context.Context) (*Edition, error) { return edition, nil }
	duringLoad(func() {
		if err := b.loadNextEdition(t.Context()); err != nil {
			t.Error(err)
		}
	})
	close(stop)
	clients.Wait()

	before.RecentActionsMissing = true
	if got := mustRecommend(t, a, Request{User: "c1"}); !got.RecentActionsMissing || got.Actions != before.Actions {
		t.Errorf("without Valkey: %+v; want %+v", got, before)
	}
	if got := mustRecommend(t, a, Request{User: "newcomer"}); !got.RecentActionsMissing || !got.Popular {
		t.Errorf("a user who may have only recent actions gets %+v", got)
	}
	postActions(t, a, "c1", http.StatusServiceUnavailable, click)
	if b.forgetGoneUsers(t.Context(), goneUsers{}) != (goneUsers{}) {
		t.Error("a failed erasure counts as done")
	}

	valkey.Restart()
	// The client tries a lost server once a second.
	for limit := time.Now().Add(time.Minute); mustRecommend(t, a, Request{User: "c1"}).RecentActionsMissing; {
		if time.Now().After(limit) {
			t.Fatal("the server does not return to Valkey")
		}
	}
	postActions(t, a, "c1", 200, click)
	expectSameAnswer(t, "after a restart", mustRecommend(t, a, Request{User: "c1"}), want)
	if text := log.text.String(); strings.Contains(text, valkey.Password) || !strings.Contains(text, "cannot read recent actions") {
		t.Errorf("the log has the password, or lacks the failure:\n%s", text)
	}
}

func TestValkeyThatIsFullOrSlow(t *testing.T) {
	valkey, dir := valkeytest.Start(t, os.Getenv(valkeytest.Variable), "--maxmemory", "1"), importPages(t, 9)
	s := serveBoth(t, dir, func(o *Options) {
		o.Actions, o.ActionsPassword = "redis://"+valkey.Address, valkey.Password
		o.Deadline = 4 * time.Second
	})
	postActions(t, s, "c1", http.StatusServiceUnavailable, Action{Item: "i3"})
	want := mustRecommend(t, s, Request{User: "c1"})
	if want.RecentActionsMissing {
		t.Error("a full Valkey is not read")
	}

	wrong := *s.Options
	wrong.ActionsPassword = "a wrong secret"
	if _, err := newServer(t.Context(), &wrong); err == nil || strings.Contains(err.Error(), "secret") || !strings.Contains(err.Error(), "password") {
		t.Errorf("with a wrong password: %v", err)
	}

	valkey.Freeze()
	want.RecentActionsMissing = true
	expectSameAnswer(t, "with a frozen Valkey", mustRecommend(t, s, Request{User: "c1"}), want)
	postActions(t, s, "c1", http.StatusServiceUnavailable, Action{Item: "i3"})
}

func TestListerRanksAsTheServer(t *testing.T) {
	s := serveBoth(t, importPages(t, 9), func(o *Options) { o.Clock = WallClock })
	l, err := OpenLister(t.Context(), *s.Options, Request{Count: 4})
	noError(t, err)
	defer func() { noError(t, l.Close()) }()
	nowMS, lists := s.AsOfMS+dayMS, 0
	noError(t, l.List(t.Context(), 0, l.Users(), nowMS, func(user string, got *Response) error {
		lists++
		want := mustRecommend(t, s, Request{User: user, Count: 4, TimeMS: nowMS})
		if !slices.EqualFunc(got.Items, want.Items, func(a, b Recommendation) bool { return a.Item == b.Item && math.Abs(a.Score-b.Score) < 1e-6 }) {
			t.Errorf("%s: %+v; want %+v", user, got.Items, want.Items)
		}
		return nil
	}))
	if lists != 30 {
		t.Errorf("%d lists; want one for each of the 30 customers, and none for visitors without actions", lists)
	}
}

// A ranker does not see the actions at the midnight before its request, since their log may have
// only dates. But the clock of such a log stands at midnight, and so does that of --as-of DATE.
func TestActionWithoutTimeCountsAtMidnight(t *testing.T) {
	d := openFolder(t, importPages(t, 9))
	const midnightMS = pagelog.StartMS + 8*dayMS
	s := serveData(t, d, func(o *Options) {
		o.AsOfMS = midnightMS
		o.Model = nil
		o.Rankers = []*Model{newUntrainedRanker(t, d)}
	})
	for k, timeMS := range []int64{0, midnightMS} {
		request := Request{User: fmt.Sprint("c", k), Candidates: []string{"i3"}, TimeMS: timeMS}
		before := mustRecommend(t, s, request).Items[0].Score
		request.Actions = []Action{{Item: "i3"}}
		sent := mustRecommend(t, s, request).Items[0].Score
		postActions(t, s, request.User, http.StatusOK, request.Actions...)
		request.Actions = nil
		posted := mustRecommend(t, s, request).Items[0].Score
		if math.Abs(sent-before) < 1e-4 || posted != sent {
			t.Errorf("time_ms %d: the score is %v, %v with a click, and %v with a posted one; want both to change it alike", timeMS, before, sent, posted)
		}
	}
}

// A database pads the ids of a column of fixed width, and an import drops these spaces.
func TestSpacesAroundUserChangeNothing(t *testing.T) {
	file := writeText(t, "")
	s := newTestServer(t, func(o *Options) { o.BlockedUsers = file })
	user := s.catalogue.examples[0]
	padded := user + "  "
	before := mustRecommend(t, s, Request{User: padded})
	click := Action{Item: "item00001", Action: s.catalogue.meta.Types[0], Surface: s.catalogue.firstSurface()}
	postActions(t, s, padded, 200, click)
	if after := mustRecommend(t, s, Request{User: user}); after.Actions != before.Actions+1 {
		t.Errorf("the user has %d actions; want %d and the posted one", after.Actions, before.Actions)
	}
	noError(t, os.Rename(writeText(t, user), file))
	noError(t, s.readBlockedUsers())
	expectGone(t, s, padded, click)
}
