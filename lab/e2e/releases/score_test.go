package releases

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"path/filepath"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/cluster/local"
	"github.com/ringleader-dev/ringleader/internal/loopback"
)

// recordLearnedScore leaves a model and embeddings with the release's version of the learned score.
func (s *site) recordLearnedScore(r *record) {
	random := rand.New(rand.NewPCG(5, 6))
	rows := []string{"user,time,item"}
	for user := range 200 { // in four groups, each with its own items
		second := 1704067200
		for range 24 {
			second += 20_000 + random.IntN(400_000)
			item := user%4*15 + random.IntN(1+random.IntN(15))
			rows = append(rows, fmt.Sprintf("u%d,%d,i%d", user, second, item))
		}
	}
	s.writeFile("groups.csv", strings.Join(rows, "\n"))
	s.runCommand("data import groups.csv --out groups --holdout 0.3 --eval-days 7")
	s.writeFile("scored.yaml", strings.Replace(shopJob, "/day0", "/groups", 1))
	s.runCommand("local scored.yaml --lanes 1 --dir " + here + "/scored")
	s.runCommand("embed scored --data groups --out scored-vectors")
	if found, _ := filepath.Glob(filepath.Join(s.dir, "scored-vectors/*/score.safetensors")); len(found) == 0 {
		s.Fatal("the embeddings have no learned score")
	}
	r.Recommended = s.recommendItems("scored", "groups", "scored-vectors")
}

// useLearnedScore serves the embeddings of recordLearnedScore.
func (s *site) useLearnedScore(r *record) {
	if got := s.recommendItems("scored", "groups", "scored-vectors"); len(got) == 0 || !slices.Equal(got, r.Recommended) {
		s.Errorf("the recommended items are %v, and were %v", got, r.Recommended)
	}
}

// recommendItems returns what a server with the recorded embeddings recommends to one user.
func (s *site) recommendItems(model, data, embeddings string) []string {
	return s.requestItems(fmt.Sprintf("%s --data %s --embeddings %s", model, data, embeddings), `{"user": "u7", "count": 5}`)
}

// requestItems starts a server, and returns the items with which it answers a request.
func (s *site) requestItems(arguments, request string) (items []string) {
	addresses, err := loopback.FreeAddresses(1)
	noError(s.T, err)
	defer s.startDaemon(fmt.Sprintf("serve %s --deadline 60s --listen %s", arguments, addresses[0]))()
	client := http.Client{Timeout: limit, Transport: &http.Transport{DisableKeepAlives: true}}
	var answer struct{ Items []struct{ Item string } }
	noError(s.T, local.Poll(s.Context(), limit, "the server answers", func(context.Context) (bool, error) {
		question := strings.NewReader(request)
		response, err := client.Post("http://"+addresses[0]+"/v1/recommend", "application/json", question)
		if err != nil {
			return false, nil // it does not listen yet
		}
		defer response.Body.Close()
		if response.StatusCode != http.StatusOK {
			return false, nil
		}
		return true, json.NewDecoder(response.Body).Decode(&answer)
	}))
	for _, recommended := range answer.Items {
		items = append(items, recommended.Item)
	}
	return items
}
