package server

import (
	"math"
	"slices"
	"testing"

	"github.com/ringleader-dev/ringleader/recommender/model"
	"github.com/ringleader-dev/ringleader/worker/device"
	"github.com/ringleader-dev/ringleader/worker/device/cpu"
	"github.com/ringleader-dev/ringleader/worker/device/timed"
)

// TestPlacement compares the answers of a server whose device gets the input of the transformer
// from another device with those of a server with one device.
func TestPlacement(t *testing.T) {
	one := newTestServer(t, nil)
	two := newTestServer(t, func(o *Options) {
		host, err := cpu.Open(cpu.Options{Lanes: 2})
		noError(t, err)
		t.Cleanup(func() { noError(t, host.Close()) })
		o.Host, o.Placement = host, model.PlaceMixed
	})
	for _, user := range []string{"user000001", "user000002", "user000003"} {
		want, got := mustRecommend(t, one, Request{User: user}), mustRecommend(t, two, Request{User: user})
		for i, item := range got.Items {
			if math.Abs(item.Score-want.Items[i].Score) > 1e-5 {
				t.Errorf("user %s, place %d: score %g, want %g", user, i, item.Score, want.Items[i].Score)
			}
		}
	}
}

// TestRankerPlacement: the host computes the ranker's input, and the probabilities stay the same.
func TestRankerPlacement(t *testing.T) {
	inner, err := cpu.Open(cpu.Options{Lanes: 2})
	noError(t, err)
	t.Cleanup(func() { noError(t, inner.Close()) })
	host := timed.Wrap(inner)
	host.Record(timed.Costs)
	startServer := func(host device.Device) *server {
		return newTestServer(t, func(o *Options) {
			o.Model, o.Rankers = nil, []*Model{newUntrainedRanker(t, o.Data)}
			o.Host, o.Placement = host, model.PlaceMixed
		})
	}
	one, two := startServer(nil), startServer(host)
	request := Request{User: "user000001", Surface: one.Data.Meta().Ranking.Surfaces[0]}
	for item := range int32(5) {
		request.Candidates = append(request.Candidates, one.catalogue.itemID(item))
	}
	want, got := mustRecommend(t, one, request), mustRecommend(t, two, request)
	for i, item := range want.Items {
		if math.Abs(got.Items[i].Score-item.Score) > 1e-5 {
			t.Errorf("place %d: score %g, want %g", i, got.Items[i].Score, item.Score)
		}
	}
	if !slices.ContainsFunc(host.Costs(), func(c timed.Cost) bool { return c.Operator == "EncodeTime" }) {
		t.Errorf("the host has run the operators %v, want those of the tower's input", host.Costs())
	}
}
