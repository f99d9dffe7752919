package job

import (
	"errors"
	"fmt"
	"math"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"
)

// Validate checks a complete job. The error joins a *FieldError for each invalid field.
func (s *Spec) Validate() error { return errors.Join(s.listProblems()...) }

func (s *Spec) listProblems() []error {
	c := &checker{}
	if n := utf8.RuneCountInString(s.Name); n < 1 || n > 100 || !isPrintable(s.Name) {
		c.addError("name", "is %q; want 1 to 100 printable characters", clipText(s.Name))
	}
	c.checkWhat(&s.What)
	switch {
	case s.What.HasProgram():
		c.checkProgram(&s.What)
	case s.What.Task == TaskRank:
		c.checkRanker(&s.What)
	case s.What.Task == "":
		c.checkModel(&s.What.Model)
		c.checkLoss(&s.What)
		if s.What.Ranker != (Ranker{}) {
			c.addError("what.ranker",
				"has values; want none without what.task rank, because they describe the other model")
		}
	default:
		c.addError("what.task", "is %q; allowed: %s, or nothing for embeddings", clipText(s.What.Task), TaskRank)
	}
	c.checkOptimizer(&s.What.Optimizer)
	c.checkFieldsOfPrograms(s)
	c.checkHow(&s.How, &s.What)
	return c.errs
}

// isPrintable tells whether terminals and JSON can show the text unchanged.
func isPrintable(s string) bool {
	return utf8.ValidString(s) && !strings.ContainsFunc(s, func(r rune) bool { return !unicode.IsPrint(r) })
}

type checker struct{ errs []error }

func (c *checker) addError(field, format string, args ...any) {
	c.errs = append(c.errs, &FieldError{field, fmt.Sprintf(format, args...)})
}

func (c *checker) checkInt(field string, x int64, low, high int64) {
	if x < low || x > high {
		c.addError(field, "is %d; want %d to %d", x, low, high)
	}
}

func (c *checker) checkChoice(field, value string, allowed ...string) {
	if !slices.Contains(allowed, value) {
		c.addError(field, "is %q; allowed: %s", clipText(value), strings.Join(allowed, ", "))
	}
}

// checkNumber also refuses NaN and infinities.
func (c *checker) checkNumber(field string, x float64, ok bool, want string) {
	if !ok || math.IsNaN(x) || math.IsInf(x, 0) {
		c.addError(field, "is %g; want %s", x, want)
	}
}

// shellPart matches a part of a path that a shell would have replaced, or the beginning of a URL
// with a missing slash.
var shellPart = regexp.MustCompile(`(?:^|/)(~|\$[A-Za-z_{][^/]*|[A-Za-z0-9]+:)(?:/|$)`)

// checkPlace checks a folder or URL.
func (c *checker) checkPlace(field, value, example string) {
	if value == "" {
		c.addError(field, "is missing; want a folder or URL, as in %s", example)
		return
	}
	if len(value) > 4096 || !isPrintable(value) {
		c.addError(field, "is %q; want at most 4096 printable characters", clipText(value))
		return
	}
	scheme, rest, isURL := strings.Cut(value, "://")
	// In s3://BUCKET/PREFIX, "%", "?" and "#" are ordinary characters of the prefix.
	bucket, _, _ := strings.Cut(rest, "/")
	u := &url.URL{}
	var err error
	if scheme == "file" {
		u, err = url.Parse(value)
	}
	part := shellPart.FindStringSubmatch(value)
	switch {
	case !isURL && part != nil:
		c.addError(field, "is %q, a path with a folder %q; want the full path, "+
			"because job files know no ~ and no variables, or a URL as in s3://bucket/run", clipText(value), part[1])
	case !isURL:
	case err != nil:
		// the error text of net/url would show a password
		c.addError(field, "is not a valid URL; want one as in %s", example)
	case strings.Contains(bucket, "@"):
		c.addError(field, "has a user or password in its URL, which would be stored with the job; "+
			"give credentials in the environment of each worker instead")
	case scheme != "file" && scheme != "s3":
		c.addError(field, "has scheme %q; allowed: file, s3, or a plain path", clipText(scheme))
	case scheme == "s3" && bucket == "":
		c.addError(field, "is %q, without a bucket; want a URL as in %s", clipText(value), example)
	case scheme == "file" && (u.Host != "" || u.Path == ""):
		c.addError(field, "is %q, which is not a local folder; want a URL as in file:///srv/retail, or a plain path",
			clipText(value))
	}
}

func (c *checker) checkWhat(w *What) {
	if w.Data != "" || !w.HasProgram() { // a program may have a data set of its own
		c.checkPlace("what.data", w.Data, "s3://bucket/retail")
	}
	if d := w.DataDigest; d != "" && (len(d) != 64 || strings.Trim(d, "0123456789abcdef") != "") {
		c.addError("what.data_digest", "is %q; want the 64 hex digits of the data set's digest, or nothing",
			clipText(d))
	}
	c.checkStart(w)
	c.checkInt("what.shards", int64(w.Shards), 1, maxShards)
	c.checkInt("what.users_per_shard", int64(w.UsersPerShard), 1, 1<<16)
	c.checkInt("what.steps", w.Steps, 0, maxSteps)
	c.checkInt("what.epochs", w.Epochs, 0, 1<<20)
	if (w.Steps != 0) == (w.Epochs != 0) && !w.EndsWithStream() {
		c.addError("what.steps", "is %d and what.epochs is %d; want exactly one of them given", w.Steps, w.Epochs)
	}
	c.checkChoice("what.precision", w.Precision, "float32", "bfloat16")
	c.checkChoice("what.reduction", w.Reduction, "exact64", "exact32", "exact24", "exact16")
	if (w.Reduction == "exact24" || w.Reduction == "exact16") && w.Shards > maxNarrowShards {
		c.addError("what.reduction", "is %q with what.shards %d; want at most %d shards, "+
			"because the sum has %s bits", w.Reduction, w.Shards, maxNarrowShards, strings.TrimPrefix(w.Reduction, "exact"))
	}
	c.checkChoice("what.mixed", w.Mixed, "refuse", "allow")
	if w.ISA != "" {
		c.checkChoice("what.isa", w.ISA, "avx2", "avx512", "avx512_bf16", "amx")
	}
}

const (
	maxShards = 1 << 12 // a trailer has lanes for every shard
	maxSteps  = 1 << 40

	maxNarrowShards = 1 << 8 // then a shard's elements have 7 bits and a sign, or 15 with exact24
)

func (c *checker) checkModel(m *Model) {
	c.checkChoice("what.model.preset", m.Preset, Presets()...)
	c.checkInt("what.model.layers", int64(m.Layers), 1, 64)
	c.checkInt("what.model.width", int64(m.Width), 1, 1<<13)
	c.checkInt("what.model.heads", int64(m.Heads), 1, 1<<8)
	c.checkInt("what.model.ffn", int64(m.FFN), 1, 1<<15)
	c.checkInt("what.model.dim", int64(m.Dim), 1, 1<<12)
	c.checkInt("what.model.window", int64(m.Window), 1, 1<<13)
	c.checkInt("what.model.action_dim", int64(m.ActionDim), 1, 1<<10)
	c.checkInt("what.model.surface_dim", int64(m.SurfaceDim), 1, 1<<10)
	c.checkInt("what.model.item_hidden", int64(m.ItemHidden), 1, 1<<15)
	c.checkNumber("what.model.dropout", m.Dropout, m.Dropout >= 0 && m.Dropout < 1, "at least 0, less than 1")
	c.checkNumber("what.model.temperature",
		m.Temperature, m.Temperature >= .01 && m.Temperature <= 10, "at least 0.01, at most 10")
	c.checkChoice("what.model.init", m.Init, "identity", "normal")
	if m.Heads > 0 && m.Width > 0 && m.Width%m.Heads != 0 {
		c.addError("what.model.heads", "is %d; want a divisor of what.model.width, which is %d", m.Heads, m.Width)
	}
	if m.Init == "identity" {
		c.checkIdentityStart(m)
	}
}

// checkIdentityStart checks what the identity start needs of the job. The sum GELU(x) - GELU(-x) =
// x takes two inner columns for each column.
func (c *checker) checkIdentityStart(m *Model) {
	if m.Drop.Item {
		c.addError("what.model.drop_features.item",
			"is true; want false with what.model.init identity, which starts from the item vectors")
	}
	if m.Width != m.Dim {
		c.addError("what.model.init", "is \"identity\", which wants what.model.width and what.model.dim equal; "+
			"they are %d and %d", m.Width, m.Dim)
	}
	if m.FFN < 2*m.Width {
		c.addError("what.model.init", "is \"identity\", which wants what.model.ffn at least twice what.model.width; "+
			"they are %d and %d", m.FFN, m.Width)
	}
}

func (c *checker) checkLoss(w *What) {
	l, n := &w.Loss, &w.Negatives
	c.checkObjective(l, w.Model.Window)
	c.checkNumber("what.loss.horizon_days",
		l.HorizonDays, l.HorizonDays > 0 && l.HorizonDays <= 3650, "more than 0, at most 3650")
	c.checkNumber("what.loss.pause_hours", l.PauseHours, l.PauseHours >= 0 && l.PauseHours <= 8760, "0 to 8760")
	c.checkNumber("what.negatives.min_unmasked", n.MinUnmasked, n.MinUnmasked >= 0 && n.MinUnmasked <= 1, "0 to 1")
	c.checkChoice("what.loss.logq", l.LogQ, "on", "off", "corrected")
	c.checkInt("what.negatives.in_batch", int64(n.InBatch), 0, 1<<20)
	c.checkInt("what.negatives.random", int64(n.Random), 0, 1<<20)
	if n.InBatch > 0 && w.UsersPerShard == 1 {
		c.addError("what.negatives.in_batch",
			"is %d with what.users_per_shard 1; want 0, or shards of at least 2 users, "+
				"because in-batch negatives are positives of a shard's other users", n.InBatch)
	}
	if n.InBatch == 0 && n.Random == 0 {
		c.addError("what.negatives", "has in_batch 0 and random 0; want at least one negative, "+
			"because the loss compares positives with negatives")
	}
}

func (l *Loss) trainsEveryPosition() bool {
	return l.Objective == "dense_all_action_exact" || l.Objective == "sasrec"
}

// checkObjective also refuses fields that have no effect on the objective.
func (c *checker) checkObjective(l *Loss, window int) {
	c.checkChoice("what.loss.objective", l.Objective, Objectives()...)
	c.checkChoice("what.loss.weights", l.Weights, "positions", "pairs", "tokens")
	if l.NewestWeight != "one" && l.NewestWeight != "equal" {
		c.addError("what.loss.newest_weight", "is %q; allowed: one, equal, and in a job file auto", clipText(l.NewestWeight))
	}
	if !slices.Contains(Objectives(), l.Objective) {
		return
	}
	if l.Weights == "pairs" && l.Objective != "dense_all_action_exact" {
		c.addError("what.loss.weights", "is \"pairs\"; want positions for the objective %s, "+
			"whose positions all have the same number of targets", l.Objective)
	}
	if l.NewestWeight == "equal" && !l.trainsEveryPosition() {
		c.addError("what.loss.newest_weight",
			"is \"equal\"; want one for the objective %s, which does not train every position of a user", l.Objective)
	}
	if l.Objective == "dense_all_action" {
		c.checkInt("what.loss.positions", int64(l.Positions), 1, int64(max(window, 1)))
	} else if l.Positions != 0 {
		c.addError("what.loss.positions",
			"is %d; want 0 for the objective %s, because only dense_all_action draws positions",
			l.Positions, l.Objective)
	}
}

func (c *checker) checkHow(h *How, w *What) {
	shards := w.Shards
	if h.Store != "" { // only submitted jobs need a store
		c.checkPlace("how.store", h.Store, "s3://bucket/checkpoints")
	}
	c.checkInt("how.evaluate.every", h.Evaluate.Every, 0, maxSteps)
	c.checkInt("how.verify.every", h.Verify.Every, 0, maxSteps)
	if h.Verify.Every > 0 && w.Mixed == "allow" {
		c.addError("how.verify.every", "is %d with what.mixed: allow; want 0, "+
			"because workers whose results differ in the last bits cannot check each other", h.Verify.Every)
	}
	c.checkRetention(&h.Checkpoint, h.Evaluate.Every, w.Validates())
	c.checkInt("how.workers.min", int64(h.Workers.Min), 1, maxShards)
	c.checkInt("how.workers.max", int64(h.Workers.Max), 1, maxShards)
	if h.Workers.Max > shards && shards > 0 {
		c.addError("how.workers.max", "is %d; want at most %d, the number of shards", h.Workers.Max, shards)
	}
	if h.Workers.Min > h.Workers.Max {
		c.addError("how.workers.min", "is %d; want at most how.workers.max, which is %d", h.Workers.Min, h.Workers.Max)
	}
	c.checkChoice("how.device", h.Device, "cpu", "cuda")
	if len(h.Python) > 4096 || !isPrintable(h.Python) {
		c.addError("how.python", "is %q; want a Python interpreter, as in .venv/bin/python", clipText(h.Python))
	}
	c.checkInt("how.priority", int64(h.Priority), -1000, 1000)
	if h.Queue != "" && !IsQueueName(h.Queue) {
		c.addError("how.queue", "is %q; want %s", clipText(h.Queue), QueueNames)
	}
	if where, err := LabelsOf(h.Where.Map()); err != nil {
		c.addError("how.where", "%v", err)
	} else if where != h.Where {
		c.addError("how.where", "is %q; want labels by name, as in rack=a7,room=2", clipText(string(h.Where)))
	}
	if h.Preempt != "" {
		c.checkChoice("how.preempt", h.Preempt, PreemptPause)
	}
	if least, most := time.Second, 10*8760*time.Hour; h.TimeLimit != 0 &&
		(h.TimeLimit < Duration(least) || h.TimeLimit > Duration(most)) {
		c.addError("how.time_limit", "is %s; want %s to %s, or none", h.TimeLimit, least, most)
	}
	c.checkInt("how.max_restarts", int64(h.MaxRestarts), 0, 10_000)
	c.checkInt("how.stop_at", h.StopAt, 0, maxSteps)
	if w.Steps > 0 && h.StopAt > w.Steps && h.StopAt <= maxSteps && !w.EndsWithStream() {
		c.addError("how.stop_at", "is %d; want at most what.steps, which is %d, or 0 to run to the end",
			h.StopAt, w.Steps)
	}
	c.checkDuration("how.deadlines.hang", h.Deadlines.Hang, time.Hour)
	c.checkDuration("how.deadlines.store", h.Deadlines.Store, time.Hour)
	c.checkDuration("how.deadlines.holder", h.Deadlines.Holder, 24*time.Hour)
	c.checkDuration("how.deadlines.assemble", h.Deadlines.Assemble, time.Hour)
	if h.Deadlines.Evaluate != 0 {
		c.checkDuration("how.deadlines.evaluate", h.Deadlines.Evaluate, 24*time.Hour)
	}
}

// QueueNames describes the names that queues can have.
const QueueNames = "1 to 63 letters, digits, dots, dashes and underscores"

// IsQueueName reports whether a queue can have this name.
func IsQueueName(name string) bool { return namePattern.MatchString(name) }

// checkRetention makes sure that checkpoints exist at the steps at which they are kept or
// evaluated.
func (c *checker) checkRetention(k *Checkpoint, evaluate int64, validates bool) {
	c.checkInt("how.checkpoint.every", k.Every, 0, maxSteps)
	c.checkInt("how.checkpoint.keep", int64(k.Keep), 1, 1<<10)
	c.checkInt("how.checkpoint.keep_every", k.KeepEvery, 0, maxSteps)
	c.checkInt("how.checkpoint.keep_best", int64(k.KeepBest), 0, 1<<10)
	if k.Interval != 0 { // the workers then store the steps that may be kept
		c.checkDuration("how.checkpoint.interval", k.Interval, 24*time.Hour)
		if k.KeepBest > 0 && evaluate == 0 && !validates {
			c.addError("how.checkpoint.keep_best", "is %d; want 0, or how.evaluate.every", k.KeepBest)
		}
		return
	}
	multiple := func(x int64) bool { return k.Every > 0 && x > 0 && x%k.Every == 0 }
	if k.KeepEvery > 0 && !multiple(k.KeepEvery) {
		c.addError("how.checkpoint.keep_every",
			"is %d; want a multiple of how.checkpoint.every, which is %d", k.KeepEvery, k.Every)
	}
	if k.KeepBest > 0 && !multiple(evaluate) && (evaluate > 0 || !validates) {
		c.addError("how.checkpoint.keep_best",
			"is %d; want how.evaluate.every, which is %d, to be a multiple of how.checkpoint.every, which is %d",
			k.KeepBest, evaluate, k.Every)
	}
}

func (c *checker) checkDuration(field string, d Duration, most time.Duration) {
	if least := 100 * time.Millisecond; time.Duration(d) < least || time.Duration(d) > most {
		c.addError(field, "is %s; want %s to %s", d, least, most)
	}
}
