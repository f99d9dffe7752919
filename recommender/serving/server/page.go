package server

import (
	"bytes"
	"cmp"
	"context"
	_ "embed" // the template of the page
	"fmt"
	"html/template"
	"math"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/dataset"
)

const (
	exampleUsers   = 8
	shownActions   = 12
	shownMatches   = 8
	exampleActions = 10 // of an example user, if some users have as many
	mostAdded      = 50 // added actions, because each link of the page has all of them
)

//go:embed page.html
var pageHTML string

var pageTemplate = template.Must(template.New("page").Funcs(template.FuncMap{
	"percent": formatPercent,
}).Parse(pageHTML))

// formatPercent keeps two digits of a small share, since most probabilities of a ranker are small.
func formatPercent(x float64) string {
	decimals := 0
	for limit := .0995; math.Abs(x) < limit && x != 0 && decimals < 6; limit /= 10 {
		decimals++
	}
	return strconv.FormatFloat(100*x, 'f', decimals, 64)
}

// page holds the data of the template. The address of a page has the whole choice of its reader:
//
//	?user=ID&add=ITEM&as=TYPE&action=TYPE&new=1&surface=PLACE&arm=NAME&feature.NAME=VALUE
//	&pins=ITEM=PLACE&limit=CATEGORY=ITEMS&request=ID&find=TEXT
type page struct {
	choice
	Data         string
	Step         ringleader.Step
	Ranker       ringleader.Step // 0 without a ranker
	Surfaces     []string        // places where items are shown, for the ranker
	Users        []exampleUser
	VisitorLink  string
	IsUnknown    bool // the server does not know the user
	Arms         []string
	AnsweredArm  string
	Fields       []featureField
	Types        []string
	Actions      int // of the user, with the added ones
	History      []pastAction
	Items        []rankedItem
	Matches      []foundItem
	Problem      string
	LacksRecent  bool   // see Response.RecentActionsMissing
	Scope        string // the items among which the best ones were found
	Milliseconds string // from the request to the answer
	Explores     bool   // in any arm
	DroppedPins  []string

	numbers []string // see listNumbers
}

type exampleUser struct {
	ID, Link string
	Chosen   bool
}

type pastAction struct {
	Item, Text, Action, Time string
	Remove                   string // link that removes an added action
}

type rankedItem struct {
	Recommendation
	Place  int    // from 1
	Before int    // place before the newest added action; 0: not in the list
	Change string // up, down, same or new; empty without an added action
	Add    string // link that adds an action with the item
}

type foundItem struct{ Item, Text, Add string }

func (s *server) handlePage(w http.ResponseWriter, r *http.Request) {
	p := &page{choice: readChoice(r.URL.Query())}
	status := http.StatusOK
	if err := s.fillPage(r.Context(), p); err != nil {
		status, p.Problem = s.reportError(err)
		p.IsUnknown = status == http.StatusNotFound
	}
	var text bytes.Buffer
	if err := pageTemplate.Execute(&text, p); err != nil {
		s.writeError(w, r, err)
		return
	}
	h := w.Header()
	h.Set("Content-Type", "text/html; charset=utf-8")
	h.Set("Content-Security-Policy", "default-src 'none'; img-src data:; style-src 'unsafe-inline'; form-action 'self'; frame-ancestors 'none'; base-uri 'none'")
	h.Set("Cache-Control", "no-store")
	w.WriteHeader(status)
	_, _ = w.Write(text.Bytes()) // fails only if the client has gone
}

// fillPage ranks items for the chosen user, or for the first example.
func (s *server) fillPage(ctx context.Context, p *page) error {
	c := s.readCatalogue()
	defer c.readers.Done()
	p.Data, p.Types = c.meta.Name, c.meta.Types
	if c.ranks {
		p.Surfaces = c.surfaces
	}
	if p.Surface == "" && len(p.Surfaces) > 0 {
		p.Surface = p.Surfaces[0]
	}
	for _, id := range c.examples {
		if c.isGone(id) {
			continue
		}
		p.Users = append(p.Users, exampleUser{ID: id, Link: p.withUser(id).link(), Chosen: id == p.User})
	}
	arms := s.pool.Load().models
	if p.VisitorLink = p.withUser("").link(); arms.experiment != nil {
		p.Arms = arms.experiment.ListArms()
	}
	p.Explores, p.numbers = isExploring(arms.policies), listNumbers(arms.policies)
	p.listFields(nil)
	if p.User == "" && !p.Visitor && len(p.Users) > 0 {
		p.User, p.Users[0].Chosen = p.Users[0].ID, true
	}
	if p.Action == "" {
		p.Action = c.meta.Types[max(0, slices.Index(c.meta.Positive, true))]
	}
	if p.completeTypes(); len(p.Added) > mostAdded {
		return refuse(http.StatusBadRequest, "%d actions were added: want at most %d", len(p.Added), mostAdded)
	}
	request := Request{User: p.User, SkipSeen: p.New, Explain: true, Surface: p.Surface, Candidates: c.pageItems, Arm: p.Arm}
	if request.Features = p.makeFeatures(); p.User == "" {
		p.Visitor, request.Actions = true, []Action{}
	}
	// With a fixed id, an added action changes no explored place.
	request.Request = cmp.Or(p.Request, "1")
	if err := p.addRules(&request); err != nil {
		return err
	}
	p.Scope = fmt.Sprintf("%d items", len(c.popularity.order))
	if c.pageItems != nil {
		request.Count, p.Scope = defaultCount, fmt.Sprintf("the %d items that were shown most", len(c.pageItems))
	}
	if !c.retrieves && !c.ranks {
		p.Scope = fmt.Sprintf("the %d most popular items", len(c.pageItems))
	}
	var before *Response
	var err error
	for k, item := range p.Added {
		if k == len(p.Added)-1 {
			if before, err = s.answerRequest(ctx, &request); err != nil {
				return err
			}
		}
		request.Actions = append(request.Actions, Action{Item: item, Action: p.AddedAs[k], Surface: c.firstSurface()})
	}
	began := time.Now()
	now, err := s.answerRequest(ctx, &request)
	if err != nil {
		return err
	}
	p.Milliseconds, p.Step, p.Ranker, p.Actions = fmt.Sprintf("%.1f", 1000*time.Since(began).Seconds()), now.Step, now.RankerStep, now.Actions
	p.AnsweredArm, p.DroppedPins = now.Arm, now.DroppedPins
	p.listFields(now.DefaultFeatures)
	p.addItems(now, before)
	p.History = c.listHistory(p.choice, s.recallActions(ctx, c, p.User))
	p.LacksRecent = now.RecentActionsMissing
	p.Matches = c.searchItems(ctx, p.choice)
	return nil
}

// firstSurface returns the surface of the actions that the page adds.
func (c *catalogue) firstSurface() string {
	if len(c.meta.Surfaces) == 0 {
		return ""
	}
	return c.meta.Surfaces[0]
}

// addItems adds the recommendations, and how their places have changed.
func (p *page) addItems(now, before *Response) {
	for place, r := range now.Items {
		item := rankedItem{Recommendation: r, Place: place + 1, Add: p.withAdded(r.Item).link()}
		if before != nil {
			item.Before = 1 + slices.IndexFunc(before.Items, func(b Recommendation) bool { return b.Item == r.Item })
			switch {
			case item.Before == 0:
				item.Change = "new"
			case item.Before > place+1:
				item.Change = "up"
			case item.Before < place+1:
				item.Change = "down"
			default:
				item.Change = "same"
			}
		}
		p.Items = append(p.Items, item)
	}
}

// findExamples finds some users for whom the model can be tried: held-out users first, because the
// model has not seen them.
func (c *catalogue) findExamples() (ids []string) {
	for _, least := range []int{exampleActions, 1} {
		for u := 0; u < c.meta.Users && len(ids) < exampleUsers; u++ {
			if s := c.readUser(u); len(s.Item) >= least {
				ids = append(ids, s.ID)
			}
		}
		if len(ids) > 0 {
			break
		}
	}
	return ids
}

// listHistory lists the added actions, and then the newest other ones, newest first.
func (c *catalogue) listHistory(now choice, recalled recall) []pastAction {
	var list []pastAction
	for k, id := range slices.Backward(now.Added) {
		without := now
		without.Added = slices.Concat(now.Added[:k], now.Added[k+1:])
		without.AddedAs = slices.Concat(now.AddedAs[:k], now.AddedAs[k+1:])
		var text string
		if i, ok := c.findItem(id); ok {
			text = c.itemText(i)
		}
		list = append(list, pastAction{Item: id, Text: text, Action: now.AddedAs[k], Time: "added", Remove: without.link()})
	}
	var q query
	if c.readHistory(&q, &Request{User: now.User}, recalled) != nil {
		return list // the user has only added actions
	}
	return append(list, c.describeActions(&q.past)...)
}

func (c *catalogue) describeActions(s *dataset.Sequence) []pastAction {
	var list []pastAction
	for i := len(s.Item) - 1; i >= max(0, len(s.Item)-shownActions); i-- {
		list = append(list, pastAction{
			Item: c.itemID(s.Item[i]), Text: c.itemText(s.Item[i]), Action: c.meta.Types[s.Action[i]],
			Time: time.UnixMilli(s.TimeMS[i]).UTC().Format("2 Jan 2006"),
		})
	}
	return list
}

// searchItems returns the first items whose text or id contains all words of the search.
func (c *catalogue) searchItems(ctx context.Context, now choice) []foundItem {
	words := strings.Fields(strings.ToLower(now.Find))
	if len(words) == 0 {
		return nil
	}
	var found []foundItem
	blocked, _ := c.findBlocked()
	for i := int32(0); int(i) < c.meta.Items && len(found) < shownMatches && ctx.Err() == nil; i++ {
		if c.data.Retired(i) || blocked.Has(i) {
			continue
		}
		id := c.itemID(i)
		text := strings.ToLower(c.itemText(i) + " " + id)
		if !slices.ContainsFunc(words, func(word string) bool { return !strings.Contains(text, word) }) {
			found = append(found, foundItem{id, c.itemText(i), now.withAdded(id).link()})
		}
	}
	return found
}
