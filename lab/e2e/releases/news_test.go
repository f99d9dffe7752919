package releases

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"reflect"
	"strings"
)

// importNews writes a data set whose items are read on one day only, so that a short trend wins.
func (s *site) importNews(out string) {
	random, rows := rand.New(rand.NewPCG(1, 2)), []string{"user,time,item"}
	for i := range 6000 { // ten new items each day
		second := random.IntN(5 * 86400)
		rows = append(rows, fmt.Sprintf("u%d,%d,i%d", i%400, 1704067200+second, second/86400*10+random.IntN(10)))
	}
	s.writeFile("news.csv", strings.Join(rows, "\n"))
	s.runCommand("data import news.csv --holdout 0.4 --cut 2024-01-05T12:00:00Z --eval-days 0.5 --out", out)
}

const embedNews = "embed news --data articles --part-users 150 --out"

// recordNews leaves a model with stored weights for a short trend, and its embeddings: once whole,
// and once with only the first of two parts.
func (s *site) recordNews(r *record) {
	s.importNews("articles")
	s.recordRuns(r, "news", strings.NewReplacer(
		"/day0", "/articles\n  loss: {pause_hours: 6, newest_weight: auto}", "random: 16", "random: 16, min_unmasked: 0.9").Replace(shopJob))
	if chosen := s.runCommand("checkpoint choose-terms news --data articles --json"); !strings.Contains(chosen, "trend_hours") {
		s.Fatalf("the terms have no short trend:\n%s", chosen)
	}
	s.runCommand(embedNews, "news-whole")
	s.runCommand(embedNews, "news-parts", "--part=0/2")
}

// useNews embeds with the stored weights of recordNews, and adds the missing part.
func (s *site) useNews(r *record, sameBits, sameClass bool) {
	s.checkResumed(r, "news", sameBits)
	out, flags := "news-parts", "--part=1/2"
	if !sameClass { // parts of two numerics classes are not joined
		out, flags = "news-again", "--full"
	}
	s.runCommand(embedNews, out, flags)
	var got, want struct {
		Generation string
		Terms      map[string]any
	}
	noError(s.T, json.Unmarshal([]byte(s.readFile(out+"/embeddings.json")), &got))
	noError(s.T, json.Unmarshal([]byte(s.readFile("news-whole/embeddings.json")), &want))
	if len(want.Terms) == 0 || !reflect.DeepEqual(got.Terms, want.Terms) {
		s.Errorf("the embeddings have the terms %v, and had %v", got.Terms, want.Terms)
	}
	const users = "/users.safetensors"
	if sameBits && s.readFile(out+"/"+got.Generation+users) != s.readFile("news-whole/"+want.Generation+users) {
		s.Error("the users have other vectors than in the release's whole run")
	}
}
