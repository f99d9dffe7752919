package recommend

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"math"
	"net/http"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/parquet-go/parquet-go"

	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/recommender/serving"
	"github.com/ringleader-dev/ringleader/recommender/serving/server"
	"github.com/ringleader-dev/ringleader/worker/device/devices"
)

func newRecommendOptions(t *testing.T) RecommendOptions {
	data, run := untrainedRun(t)
	return RecommendOptions{
		Models:  ServeOptions{Checkpoint: run, Data: data, AsOf: "end", Device: devices.DeviceOptions{Name: "cpu", Lanes: 2}},
		Request: server.Request{Count: 3, SkipSeen: true}, Out: t.TempDir(), PartUsers: 35,
	}
}

func readLists(t *testing.T, dir string) (rows []serving.ListRow) {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, "[^_]*"))
	noError(t, err)
	for _, file := range files {
		some, err := parquet.ReadFile[serving.ListRow](file)
		noError(t, err)
		rows = append(rows, some...)
	}
	return rows
}

func TestListsAreTheServers(t *testing.T) {
	o := newRecommendOptions(t)
	o.Models.BlockedItems, o.Models.BlockedUsers = filepath.Join(t.TempDir(), "items"), filepath.Join(t.TempDir(), "users")
	noError(t, os.WriteFile(o.Models.BlockedItems, []byte("item00001\nitem00002\n"), 0o600))
	noError(t, os.WriteFile(o.Models.BlockedUsers, []byte("user000007\n"), 0o600))
	report, err := Recommend(t.Context(), opener, o, io.Discard, nil)
	noError(t, err)
	lists := map[string][]serving.ListRow{}
	for _, row := range readLists(t, o.Out) {
		lists[row.User] = append(lists[row.User], row)
	}
	if len(lists) != 79 || report.Lists != 79 || report.Files != 3 || lists["user000007"] != nil {
		t.Fatalf("%d users have lists: %+v", len(lists), report)
	}

	serve := o.Models
	serve.Listen, serve.Queue, serve.Deadline, serve.Placement = "127.0.0.1:0", 8, time.Minute, "device"
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	noError(t, Serve(ctx, opener, serve, slog.New(slog.DiscardHandler), func(url string) {
		defer cancel()
		for user, list := range lists {
			body := fmt.Appendf(nil, `{"user": %q, "count": 3, "skip_seen": true}`, user)
			response, err := client.Post(url+"v1/recommend", "application/json", bytes.NewReader(body))
			noError(t, err)
			var answer server.Response
			noError(t, json.NewDecoder(response.Body).Decode(&answer))
			noError(t, response.Body.Close())
			if !slices.EqualFunc(list, answer.Items, func(row serving.ListRow, item server.Recommendation) bool {
				return answer.Items[row.Rank-1].Item == item.Item && row.Item == item.Item && math.Abs(row.Score-item.Score) < 1e-4
			}) {
				t.Errorf("%s has %+v; the server gives %+v", user, list, answer.Items)
			}
		}
	}, io.Discard))
}

func TestPartsOfLists(t *testing.T) {
	whole := newRecommendOptions(t)
	whole.Models.TowersOnly = true
	_, err := Recommend(t.Context(), opener, whole, io.Discard, nil)
	noError(t, err)
	o := whole
	o.Out, o.Models.Device.Lanes = filepath.Join(t.TempDir(), "new"), 1
	for _, c := range []struct {
		part    string
		lists   int
		missing []int
	}{{"1/2", 35, []int{0}}, {"1/2", 0, []int{0}}, {"0/2", 45, nil}, {"", 0, nil}} {
		o.Part = c.part
		r, err := Recommend(t.Context(), opener, o, io.Discard, nil)
		noError(t, err)
		if _, err := os.Stat(filepath.Join(o.Out, "_SUCCESS")); r.Lists != c.lists || !slices.Equal(r.Missing, c.missing) || (err == nil) != (c.missing == nil) {
			t.Errorf("part %q: %+v, and _SUCCESS: %v; want %+v", c.part, r, err, c)
		}
	}
	if !reflect.DeepEqual(readLists(t, o.Out), readLists(t, whole.Out)) {
		t.Error("the parts differ from the whole")
	}

	former := o
	former.Out = t.TempDir()
	noError(t, os.WriteFile(filepath.Join(former.Out, "_lists.json"), []byte(`{"settings": {"as-of": "then"}}`), 0o600))
	for want, change := range map[string]func(*RecommendOptions){
		`whose as-of is "then"`:                    func(o *RecommendOptions) { *o = former },
		`whose count is "3", not "4"`:              func(o *RecommendOptions) { o.Request.Count = 4 },
		"whose as-of is":                           func(o *RecommendOptions) { o.Models.AsOf = "cut" },
		"whose part-users is":                      func(o *RecommendOptions) { o.PartUsers = 80 },
		"and no _lists.parquet":                    func(o *RecommendOptions) { o.Out = o.Models.Data },
		"--count 1001: want 1 to 1000":             func(o *RecommendOptions) { o.Request.Count = 1001 },
		`--skip-actions: skip_actions has "steal"`: func(o *RecommendOptions) { o.Request.SkipActions = []string{"steal"} },
		"--clock moon":                             func(o *RecommendOptions) { o.Models.Clock = "moon" },
	} {
		wrong := o
		change(&wrong)
		_, err := Recommend(t.Context(), opener, wrong, io.Discard, nil)
		if code := exitcode.Of(t.Context(), err); code != exitcode.Usage && code != exitcode.Input || !strings.Contains(err.Error(), want) {
			t.Errorf("%v; want %s", err, want)
		}
	}
}

func TestListsWithLimit(t *testing.T) {
	o := newRecommendOptions(t)
	o.Models.TowersOnly = true
	o.Request = server.Request{Count: 4, Limit: &server.Limit{Category: "interest", Items: 1}}
	report, err := Recommend(t.Context(), opener, o, io.Discard, nil)
	noError(t, err)
	const topics = 5 // the synthetic items take turns
	seen := map[string]bool{}
	for _, row := range readLists(t, o.Out) {
		var item int
		_, err := fmt.Sscanf(row.Item, "item%d", &item)
		noError(t, err)
		seen[fmt.Sprint(row.User, " ", item%topics)] = true
	}
	if len(seen) != 4*80 {
		t.Errorf("the lists have %d pairs of a user and a topic, want 4 for each of 80 users: %+v", len(seen), report)
	}
}
