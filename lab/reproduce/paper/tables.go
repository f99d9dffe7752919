package paper

import (
	"fmt"

	"github.com/ringleader-dev/ringleader/job"
)

// Published values are those of PinnerFormer (arXiv 2205.04507), tables 2, 3, 4 and 6, and the two
// ends of its capacity table, as public reading notes quote them.

func assign(field string, value any) string { return fmt.Sprintf("what.%s=%v", field, value) }

// setObjective returns the assignments that choose an objective, independent of the base job's
// objective.
func setObjective(base *job.What, name, newestWeight string) []string {
	s := []string{assign("loss.objective", name), assign("loss.newest_weight", newestWeight)}
	if base.Loss.Weights != "positions" {
		s = append(s, assign("loss.weights", "positions")) // the weighting that all objectives have
	}
	if base.Loss.Positions != 0 {
		s = append(s, assign("loss.positions", densePositions(base, name)))
	}
	return s
}

// densePositions returns the positions of dense_all_action; no other objective has any.
func densePositions(base *job.What, objective string) int {
	if objective == "dense_all_action" {
		return base.Loss.Positions
	}
	return 0
}

// Assignments of arms that occur in several tables.

func setSasrec(base *job.What) []string { return setObjective(base, "sasrec", "equal") }

func setDense(base *job.What) []string { return setObjective(base, "dense_all_action", "one") }

func setExact(base *job.What, newestWeight string) []string {
	return setObjective(base, "dense_all_action_exact", newestWeight)
}

func objectivesTable(base *job.What, _ Columns) Table {
	k := base.Loss.HorizonDays
	return Table{
		Title: "Training objectives (table 3)",
		Note: fmt.Sprintf("The horizon is that of the base job, %g days (paper: 28); dense_half uses %g days (paper: 14). In the sasrec arm, the newest position weighs as much as all other "+
			"positions together. The last two arms are not in the paper: they use the loss over all positives of all positions, without and with that weight of the newest "+
			"position.", k, k/2),
		Arms: []Arm{
			{Name: "next", Set: setObjective(base, "next", "one"), Paper: &Value{.186, .050}},
			{Name: "sasrec", Set: setSasrec(base), Paper: &Value{.198, .048}},
			{Name: "all_action", Set: setObjective(base, "all_action", "one"), Paper: &Value{.224, .028}},
			{Name: "dense_half", Set: append(setDense(base), assign("loss.horizon_days", k/2)), Paper: &Value{.223, .043}},
			{Name: "dense", Set: setDense(base), Paper: &Value{.229, .042}},
			{Name: "exact", Set: setExact(base, "one")},
			{Name: "exact_equal", Set: setExact(base, "equal")},
		},
		Claims: []Claim{
			askMore("exact", "dense"), askMore("exact_equal", "dense"), askMore("exact_equal", "exact"), askMore("exact", "all_action"), askMore("exact_equal", "all_action"), askMore("exact_equal", "sasrec"),
		},
	}
}

func negativesTable(base *job.What, _ Columns) Table {
	n := base.Negatives.InBatch + base.Negatives.Random
	arm := func(name string, inBatch, random int, logq string, paper *Value) Arm {
		return Arm{Name: name, Paper: paper, Set: []string{assign("negatives.in_batch", inBatch), assign("negatives.random", random), assign("loss.logq", logq)}}
	}
	half := n / 2
	return Table{
		Title: "Negatives (table 4)",
		Note: fmt.Sprintf("Every arm has %d negatives a shard; mixed arms have half of each kind. The objective is that of the base job, %s. With random negatives alone, the logQ correction "+
			"is a constant without effect, also in the paper. \"corrected\" (Khrylchenko et al. 2025) does not correct the positive.", n, base.Loss.Objective),
		Arms: []Arm{
			arm("random_off", 0, n, "off", &Value{.136, .002}),
			arm("in_batch_off", n, 0, "off", &Value{.071, .163}),
			arm("mixed_off", n-half, half, "off", &Value{.138, .083}),
			arm("random_on", 0, n, "on", &Value{.139, .001}),
			arm("in_batch_on", n, 0, "on", &Value{.167, .119}),
			arm("mixed_on", n-half, half, "on", &Value{.229, .042}),
			arm("mixed_corrected", n-half, half, "corrected", nil),
		},
		Claims: []Claim{askMore("mixed_corrected", "mixed_on")},
	}
}

func featuresTable(base *job.What, has Columns) Table {
	t := Table{
		Title: "Leaving out one feature (table 6)",
		Note: "without_timestamp removes all three encodings of time. The objective is that of the base job. without_item removes the item's vector from the user's input only, since " +
			"the item tower has no other input.",
	}
	drop := func(name string, paper Value, fields ...string) {
		a := Arm{Name: "without_" + name, Paper: &paper}
		for _, f := range fields {
			a.Set = append(a.Set, assign("model.drop_features."+f, true))
		}
		t.Arms = append(t.Arms, a)
	}
	lacks := func(name string) {
		t.Skipped = append(t.Skipped, Skip{"without_" + name, "the data set has no " + name})
	}
	t.Arms = append(t.Arms, Arm{Name: "all_features", Paper: &Value{Recall: .229}})
	drop("item", Value{.142, .0005}, "item")
	if base.Model.Init == "identity" {
		// Without the item's vector, training cannot start as the identity on that vector.
		t.Arms[1].Set = append(t.Arms[1].Set, assign("model.init", "normal"))
		t.Arms = append(t.Arms, Arm{Name: "all_features_normal", Set: []string{assign("model.init", "normal")}})
		t.Claims = append(t.Claims, askMore("all_features_normal", "without_item"))
		t.Note += " The base job is initialised as the identity on the item's vector. Without that vector, the initialisation must be random, so compare without_item with all_features_normal."
	}
	drop("timestamp", Value{Recall: .210}, "absolute_time", "relative_time", "gap_time")
	if has.Surface {
		drop("surface", Value{Recall: .224}, "surface")
	} else {
		lacks("surface")
	}
	drop("action", Value{Recall: .226}, "action")
	if has.Duration {
		drop("duration", Value{Recall: .226}, "duration")
	} else {
		lacks("duration")
	}
	drop("position", Value{Recall: .228}, "position")
	return t
}

func stalenessTable(base *job.What, _ Columns) Table {
	t := Table{
		Title: "How often users are embedded (table 2)",
		Note: "Uses the checkpoints of the table of objectives. Users are embedded at the cut (once), every 24 hours after it (daily; the paper's pipeline adds about a day), or after " +
			"every action (realtime). Coverage is measured at the cut.",
	}
	add := func(name string, set []string, once, daily, realtime float64) {
		of := func(s string, v float64) Arm {
			a := Arm{Name: name + "_" + s, Set: set}
			if s != "once" {
				a.Staleness = s
			}
			if v > 0 {
				a.Paper = &Value{Recall: v}
			}
			return a
		}
		t.Arms = append(t.Arms, of("once", once), of("daily", daily), of("realtime", realtime))
	}
	add("sasrec", setSasrec(base), .198, .216, .251)
	add("dense", setDense(base), .229, .243, .264)
	add("exact_equal", setExact(base, "equal"), 0, 0, 0)
	drop := func(text, fresh, stale, better string, paper float64) Claim {
		return Claim{Text: text, Paper: paper, Ours: paper == 0,
			More: []string{"sasrec_" + fresh, better + "_" + stale}, Less: []string{"sasrec_" + stale, better + "_" + fresh}}
	}
	t.Claims = []Claim{
		drop("sasrec loses more than dense from realtime to once", "realtime", "once", "dense", .018),
		drop("sasrec loses more than dense from realtime to daily", "realtime", "daily", "dense", .014),
		drop("sasrec loses more than exact_equal from realtime to once", "realtime", "once", "exact_equal", 0),
		askMore("exact_equal_realtime", "exact_equal_once"), askMore("exact_equal_once", "sasrec_once"), askMore("exact_equal_realtime", "sasrec_realtime"),
	}
	return t
}

func capacityTable(base *job.What, _ Columns) Table {
	m := &base.Model
	wide := 3 * m.Width / 2 / m.Heads * m.Heads
	narrow := max(1, m.Layers/2)
	t := Table{
		Title: "Capacity and window (capacity table, figure 4)",
		Note: fmt.Sprintf("In the paper, recall rises from .2189 (2 layers of width 256) to .2293 (6 layers of width 768), and with every doubling of the window. The base job has %d layers of "+
			"width %d and a window of %d; the wide arm also has embeddings of dimension %d. All arms take the same number of steps, but not the same time.", m.Layers, m.Width, m.Window, wide),
		Arms: []Arm{{Name: "base"}},
	}
	add := func(name string, better bool, set ...string) {
		t.Arms = append(t.Arms, Arm{Name: name, Set: set})
		if better {
			t.Claims = append(t.Claims, claimMore(name, "base"))
		} else {
			t.Claims = append(t.Claims, claimMore("base", name))
		}
	}
	if narrow < m.Layers {
		add(fmt.Sprintf("layers_%d", narrow), false, assign("model.layers", narrow))
	}
	add(fmt.Sprintf("layers_%d", 2*m.Layers), true, assign("model.layers", 2*m.Layers))
	add(fmt.Sprintf("width_%d", wide), true, assign("model.width", wide), assign("model.dim", wide))
	if m.Window >= 4 {
		add(fmt.Sprintf("window_%d", m.Window/2), false, assign("model.window", m.Window/2))
		add(fmt.Sprintf("window_%d", m.Window/4), false, assign("model.window", m.Window/4))
	}
	return t
}
