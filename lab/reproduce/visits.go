package reproduce

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/ringleader-dev/ringleader/dataset/synth"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/recommender/evaluation/ranking"
)

// VisitsTable is the name of the table that RunVisits makes. It measures the effect of the time
// window mask on generated visits: in the log, the last actions of a visit tell what the user wants
// now, but a served ranker may know them later.
const VisitsTable = "visits"

// visitUsers is the number of users in the generated log.
const visitUsers = 400

// visitTowers are the rankers, each of which is trained without and with the mask. TransAct reads
// only the last 20 clicks, which saves time: a visit has 17 on average.
var visitTowers = []rankingArm{
	{name: "match counts", settings: "user: pinnersage, tower: mean, match: true"},
	{name: "TransAct", settings: "user: pinnersage, tower: transact, match: false, past: 20"},
}

// visitDelays are the times after which the evaluated rankers know an action.
var visitDelays = []time.Duration{0, time.Hour}

// VisitsReport compares the masks for each tower and delay.
type VisitsReport []*ranking.Report

// Print writes the report as tables for a terminal.
func (r VisitsReport) Print(w io.Writer) error { return ranking.WriteText(w, r...) }

// RunVisits generates visits, and trains rankers with and without the mask. Finished runs in o.Dir
// are used again.
func RunVisits(ctx context.Context, o Options, log io.Writer) (r VisitsReport, err error) {
	if o.JobFile != "" || o.Steps != 0 || len(o.Arms)+len(o.Scores) > 0 {
		return nil, exitcode.With(exitcode.Usage, fmt.Errorf("the table %s takes no --job, --steps, --arms or --scores",
			o.Table))
	}
	err = o.withRankerLab(ctx, log, o.makeVisits, func(l *rankerLab) error {
		for _, tower := range visitTowers {
			parts, err := l.compareMasks(ctx, tower)
			if err != nil {
				return err
			}
			r = append(r, parts...)
		}
		return nil
	})
	return r, err
}

// makeVisits returns the folder of the generated visits.
func (o *Options) makeVisits(ctx context.Context, _ io.Writer) (string, error) {
	return o.writeOnce(ctx, "visits", func(folder string) error {
		_, err := synth.WriteVisits(folder, synth.Visits{Users: visitUsers})
		return err
	})
}

// compareMasks trains a ranker without and with the mask, and compares both for each delay.
func (l *rankerLab) compareMasks(ctx context.Context, tower rankingArm) (parts []*ranking.Report, err error) {
	masks := []rankingArm{
		{name: "without mask", settings: tower.settings + ", mask_hours: 0"},
		{name: "with mask", settings: tower.settings + ", mask_hours: 24"},
	}
	trained := make([][]trainedRanker, len(masks))
	for i, m := range masks {
		m.name = tower.name + " " + m.name
		if trained[i], err = l.trainSeeds(ctx, m); err != nil {
			return nil, err
		}
	}
	for _, delay := range visitDelays {
		l.shown.Delay = delay
		var rankers []ranking.Ranker
		for i, m := range masks {
			r, err := l.scoreSeeds(ctx, m.name, trained[i])
			if err != nil {
				return nil, err
			}
			rankers = append(rankers, r)
		}
		r := l.shown.Compare(fmt.Sprintf("visits, %s, actions known after %g h", tower.name, delay.Hours()), rankers...)
		if err := l.shown.AddLists(ctx, r, rankers...); err != nil {
			return nil, err
		}
		parts = append(parts, r)
	}
	return parts, nil
}
