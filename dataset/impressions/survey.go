package impressions

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/ringleader-dev/ringleader/dataset"
)

// period is one of the four stretches of time into which a Window divides the impressions.
type period int

const (
	earlier period = iota
	training
	evaluated
	later
)

func (w Window) periodOf(timeMS int64) period {
	switch {
	case timeMS < w.StartMS:
		return earlier
	case timeMS < w.CutMS:
		return training
	case timeMS < w.UntilMS:
		return evaluated
	}
	return later
}

// survey adds up the days of a data set by period.
type survey struct {
	requests    [later + 1]int
	impressions [later + 1]int64
	surfaces    map[int32]bool // in the window, as numbers of names
	fit         *encodingFit
}

func (s *survey) addRequests(p period, requests int, impressions int64, surfaces ...int32) {
	s.requests[p] += requests
	s.impressions[p] += impressions
	for i := 0; i < len(surfaces) && (p == training || p == evaluated); i++ {
		s.surfaces[surfaces[i]] = true
	}
}

// surveyDays completes the description of the ranking. It reads the impressions of a day only if a
// time of the window divides them, or if some of their labels are held out.
func (w *writer) surveyDays(ctx context.Context) error {
	r := w.ranking
	s := &survey{surfaces: map[int32]bool{}, fit: newEncodingFit(w.columns)}
	for i := range r.Archive.Days {
		day, surveyDay := &r.Archive.Days[i], w.surveyWholeDay
		hidesLabels := w.periodOf(day.FirstMS) == training && hideHeldOut(0, day.LastMS, r.LabelCutsMS) != 0
		if w.periodOf(day.FirstMS) != w.periodOf(day.LastMS) || hidesLabels {
			surveyDay = w.surveyDividedDay
		}
		if err := surveyDay(ctx, s, day); err != nil {
			return err
		}
	}
	s.fit.fitRanking(r)
	r.Requests = s.requests[training] + s.requests[evaluated]
	r.Impressions = s.impressions[training] + s.impressions[evaluated]
	r.Tables.Outside.Impressions = s.impressions[earlier] + s.impressions[later]
	if r.Surfaces = w.listNames(s.surfaces); len(r.Surfaces) == 0 {
		r.Surfaces = []string{""} // a ranker's table of surfaces needs a row
	}
	o, counts := &w.outcome, s.fit.total.Counts
	o.Earlier, o.Evaluated, o.Later = s.impressions[earlier], s.impressions[evaluated], s.impressions[later]
	o.Training, o.Heldout = counts[0], s.impressions[training]-counts[0]
	o.Positives = slices.Clone(counts[1:][:w.columns.labels])
	for l := range w.columns.labels {
		o.Known = append(o.Known, counts.countKnown(l))
	}
	return nil
}

func (w *writer) surveyWholeDay(ctx context.Context, s *survey, day *dataset.Day) error {
	p := w.periodOf(day.FirstMS)
	if s.addRequests(p, day.Requests, day.Impressions, w.Names.AddAll(day.Surfaces)...); p != training {
		return nil
	}
	text, err := dataset.Fetch(ctx, w.sourceOf(day), day.Summary)
	if err != nil {
		return err
	}
	var stored summary
	if err := json.Unmarshal(text, &stored); err != nil || len(stored.Counts) != 1+w.columns.labels && len(stored.Counts) != 1+2*w.columns.labels {
		return fmt.Errorf("%s: want a summary with %d labels (%v)", day.Summary.Name, w.columns.labels, err)
	}
	s.fit.addSummary(&stored)
	return nil
}

func (w *writer) surveyDividedDay(ctx context.Context, s *survey, day *dataset.Day) error {
	trained, next := w.newSummarizer(), w.readStoredDay(ctx, w.sourceOf(day), day)
	var surfaces []int32
	for {
		user, err := next()
		if err != nil {
			return err
		} else if user == nil {
			s.fit.addSummary(trained.summarize())
			return nil
		}
		isHeldout := w.tables.Meta().HoldsOut(user.id)
		for request := range eachRequest(user.shown) {
			surfaces = surfaces[:0]
			for i := range request {
				surfaces = append(surfaces, request[i].Surface)
				request[i].Labels = hideHeldOut(request[i].Labels, request[i].TimeMS, w.ranking.LabelCutsMS)
			}
			p := w.periodOf(request[0].TimeMS)
			if s.addRequests(p, countRequests(request, user.pieceItems), int64(len(request)), slices.Compact(surfaces)...); p == training && !isHeldout {
				trained.addRequest(request, user.pieceItems)
			}
		}
	}
}
