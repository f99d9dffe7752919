package reproduce

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/ringleader-dev/ringleader/lab/reproduce/paper"
	"github.com/ringleader-dev/ringleader/recommender/evaluation"
)

// makeReport compares the arms of each table. All runs are finished.
func (g *grid) makeReport(baselines map[string]evaluation.Result) (*paper.Report, error) {
	first := g.runs[0].result.Evaluation
	r := &paper.Report{
		Data: g.meta.Name, Digest: g.meta.Digest, Items: g.meta.Items, Users: first.Users, NewUsers: first.NewOnly.Users, Seeds: g.seeds,
		Window:  fmt.Sprintf("in the %g days after %s", g.meta.EvalDays, time.UnixMilli(g.meta.CutMS).UTC().Format(time.DateTime)),
		Budget:  g.describeBudget(),
		Command: g.commandLine(),
	}
	for _, name := range slices.Sorted(maps.Keys(baselines)) {
		b := baselines[name]
		r.Baseline = append(r.Baseline, paper.Baseline{Name: name, All: b.RecallAt10, AllRange: b.Interval, New: b.NewOnly.RecallAt10, NewRange: b.NewOnly.Interval})
	}
	for _, t := range g.tables {
		runs := map[string][]paper.Run{}
		for _, a := range t.Arms {
			for _, run := range g.runsOf[t.Name][a.Name] {
				runs[a.Name] = append(runs[a.Name], run.scoresAt(evaluation.Staleness(a.Staleness)))
			}
		}
		o, err := paper.Judge(t, runs)
		if err != nil {
			return nil, fmt.Errorf("table %s: %w", t.Name, err)
		}
		r.Tables = append(r.Tables, o)
	}
	return r, nil
}

// scoresAt returns the scores of a run with embeddings of some staleness.
func (r *run) scoresAt(s evaluation.Staleness) paper.Run {
	if s == "" {
		s = evaluation.Once
	}
	e := r.result.Evaluation
	users := e.PerUser[s]
	return paper.Run{
		Seed: r.seed,
		All:  paper.Sample{Recalls: users.All, Coverage: e.Coverage},
		New:  paper.Sample{Recalls: users.New, Coverage: e.NewOnly.Coverage},
	}
}

// describeBudget describes the settings that all runs share.
func (g *grid) describeBudget() string {
	w := &g.base.What
	length := fmt.Sprintf("%d steps", w.Steps)
	if w.Epochs > 0 {
		length = fmt.Sprintf("%d epochs", w.Epochs)
	}
	m := &w.Model
	return fmt.Sprintf("%s of %d shards x %d users, %d negatives a shard; the base is %s over %g days with newest_weight %s, window %d, %d layers of %d, lr %g; coverage is taken over the evaluated users, and others up to %d",
		length, w.Shards, w.UsersPerShard, w.Negatives.InBatch+w.Negatives.Random, w.Loss.Objective, w.Loss.HorizonDays, w.Loss.NewestWeight, m.Window, m.Layers, m.Width, w.Optimizer.LR, g.o.CoverageUsers)
}

// commandLine returns the command that makes a table again. It is a format: %s is the table's name.
func (g *grid) commandLine() string {
	var b strings.Builder
	b.WriteString("ringleader reproduce %s --data DATA")
	if g.o.JobFile != "" {
		fmt.Fprintf(&b, " --job %s", escapeFormat(g.o.JobFile))
	}
	for _, s := range g.o.Set {
		fmt.Fprintf(&b, " --set %s", escapeFormat(s))
	}
	if g.o.Steps > 0 {
		fmt.Fprintf(&b, " --steps %d", g.o.Steps)
	}
	if len(g.o.Arms) > 0 {
		fmt.Fprintf(&b, " --arms %s", escapeFormat(strings.Join(g.o.Arms, ",")))
	}
	if g.o.CoverageUsers != DefaultCoverageUsers {
		fmt.Fprintf(&b, " --coverage-users %d", g.o.CoverageUsers)
	}
	fmt.Fprintf(&b, " --seeds %d --dir DIR", g.o.Seeds)
	return b.String()
}

// escapeFormat escapes a text for use in a format string.
func escapeFormat(s string) string { return strings.ReplaceAll(s, "%", "%%") }
