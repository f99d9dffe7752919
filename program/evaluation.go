package program

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/curves"
	"github.com/ringleader-dev/ringleader/program/internal/pyproc"
	"github.com/ringleader-dev/ringleader/worker/training"
)

// Number is a result of the program's evaluate. It may be NaN or infinite.
type Number struct {
	Name  string  `json:"name"`
	Value float64 `json:"value"`
}

// evaluated is the answer of evaluate.
type evaluated struct {
	Numbers []struct {
		Name string
		Bits uint64 // of a float64
	}
	Spoiled bool // evaluate has changed the state of its process
}

func (e evaluated) list() (numbers []Number) {
	for _, n := range e.Numbers {
		numbers = append(numbers, Number{n.Name, math.Float64frombits(n.Bits)})
	}
	return numbers
}

// Evaluate calls the program's evaluate with parameters, in the order of Tensors. The program must
// not have its own optimizer.
func (p *Program) Evaluate(ctx context.Context, params []checkpoints.Tensor) ([]Number, error) {
	file, err := p.shareModel(&checkpoints.State{Params: params})
	if err != nil {
		return nil, err
	}
	defer file.Close()
	call := p.folders.beginCall()
	defer call.close()
	numbers, err := p.evaluateFile(ctx, file, call)
	return p.options.hideInNumbers(numbers), err
}

// evaluateFile calls evaluate with the model in a file, as shareModel writes it.
func (p *Program) evaluateFile(ctx context.Context, model *os.File, call *outputCall) ([]Number, error) {
	process := p.newModelProcess(model)
	defer process.close()
	var answer evaluated
	err := process.call(ctx, newEvaluateRequest(ctx, call), &answer, p.options.evaluationLimits())
	return answer.list(), err
}

func newEvaluateRequest(ctx context.Context, call *outputCall) pyproc.EvaluateRequest {
	isFirst, isValidation := training.ValidationOf(ctx)
	return pyproc.EvaluateRequest{Step: training.StepOf(ctx), Outputs: call.path(), IsMain: isFirst || !isValidation}
}

// Evaluate calls the program's evaluate, or else Options.MeasureTowers.
func (s *Source) Evaluate(ctx context.Context, params []checkpoints.Tensor) (training.Evaluation, error) {
	return s.evaluateStored(ctx, &checkpoints.State{Params: params})
}

// evaluateStored implements training.Model.EvaluateStored.
func (s *Source) evaluateStored(ctx context.Context, st *checkpoints.State) (training.Evaluation, error) {
	file, err := s.program.shareModel(st)
	if err != nil {
		return training.Evaluation{}, err
	}
	defer file.Close()
	return s.evaluateFile(ctx, file)
}

func (s *Source) evaluateFile(ctx context.Context, model *os.File) (training.Evaluation, error) {
	p := s.program
	switch {
	case p.Evaluates:
		call, attempts := p.folders.beginCall(), p.beginAttempts()
		numbers, err := p.evaluateFile(ctx, model, call)
		for attempts.needAnother(ctx, numbers, err) {
			call.close()
			call = p.folders.beginCall()
			numbers, err = p.evaluateFile(ctx, model, call)
		}
		call.findWritten()
		return s.endEvaluation(ctx, call, numbers, err)
	case p.options.MeasureTowers != nil:
		return p.options.MeasureTowers(ctx, func(ctx context.Context) (*Embedder, error) { return p.openEmbedder(ctx, model) })
	}
	return training.Evaluation{}, errors.New("the program has no function evaluate")
}

// endEvaluation keeps the outputs of a call of evaluate, unless the call has failed, and closes it.
func (s *Source) endEvaluation(ctx context.Context, call *outputCall, numbers []Number, err error) (training.Evaluation, error) {
	defer call.close()
	p := s.program
	e, err := s.judgeNumbers(ctx, numbers, err)
	isFirst, isValidation := training.ValidationOf(ctx)
	if isValidation && err == nil {
		e.Numbers, err = p.checkValidation(numbers)
	}
	if isValidation && !isFirst {
		return e, err
	}
	call.hideNames(p.options.redactor)
	if err != nil {
		call.dropFiles(errFailed, call.order...)
	} else if use := p.options.UseStore; use != nil {
		if kept := call.keepFiles(ctx, use, p.findRunNumber()); kept != "" {
			e.Text += "; " + kept
		}
	}
	if ctx.Err() != nil { // the next generation evaluates again
		return e, err
	}
	for _, text := range call.listNotes() {
		if text = p.options.redactor.Hide(text); p.folders.admitNote(text) {
			p.note(text)
		} else if log := p.options.Log; log != nil {
			log.Warn(text)
		}
	}
	p.noteDropped(false)
	// A later evaluation may still write the files, or replace them.
	if err == nil && p.options.Objects != nil && p.options.Objects() && training.StepOf(ctx) == p.steps {
		if left := p.options.What.Program.Waivers().Check(call.listObjections()...); left != nil {
			err = &Error{Text: p.options.redactor.Hide(left.Error())}
		}
	}
	return e, err
}

// findRunNumber returns the number of the job's run in its store, or 0 if that is unknown.
func (p *Program) findRunNumber() int {
	if p.options.RunNumber == nil {
		return 0
	}
	return p.options.RunNumber()
}

// noteDropped names the files that the program has written, and that the job does not keep.
func (p *Program) noteDropped(isEnd bool) {
	if text := p.folders.nameDropped(isEnd); text != "" {
		p.note(text)
	}
}

// judgeNumbers makes an evaluation of what evaluate has returned. A number that is not finite is
// only in the text.
func (s *Source) judgeNumbers(ctx context.Context, numbers []Number, err error) (e training.Evaluation, _ error) {
	if err != nil {
		return e, err
	} else if len(numbers) == 0 {
		return training.Evaluation{Text: "evaluate has returned no number", Score: math.NaN()}, nil
	}
	var texts []string
	e.Figures = map[string]float64{}
	shown := s.program.options.hideInNumbers(numbers)
	for _, n := range shown {
		texts = append(texts, fmt.Sprintf("%s %.4g", n.Name, n.Value))
		if isFinite(n.Value) {
			e.Figures[curves.NameEvaluated(n.Name)] = n.Value
		}
	}
	var remark string
	// The real names choose the score, so that no secret changes what is best.
	e.Score, e.Metric, remark = s.chooseScore(numbers)
	if i := slices.IndexFunc(numbers, func(n Number) bool { return n.Name == e.Metric.Name }); i >= 0 {
		e.Metric.Name = shown[i].Name
	}
	e.Text = strings.Join(texts, ", ")
	s.noteMissingMetric(ctx, numbers, shown)
	if remark != "" && s.program.options.Checkpoint.KeepBest > 0 {
		e.Text += "; " + s.program.options.redactor.Hide(remark)
	}
	return e, nil
}

// noteMissingMetric says so if evaluate has not returned the number that the job names. A
// validation fails then.
func (s *Source) noteMissingMetric(ctx context.Context, numbers, shown []Number) {
	k := s.program.options.Checkpoint
	name := k.Best.Min + k.Best.Max
	if _, isValidation := training.ValidationOf(ctx); isValidation || name == "" || slices.ContainsFunc(numbers, func(n Number) bool { return n.Name == name }) {
		return
	}
	var names []string
	for _, n := range shown[:min(len(shown), 8)] {
		names = append(names, n.Name)
	}
	text := fmt.Sprintf("how.checkpoint.best names %s, and evaluate returns %s", name, strings.Join(names, ", "))
	if k.KeepBest > 0 {
		text += "; the job keeps all evaluated checkpoints until one has a score"
	}
	s.program.note(text)
}

// Names of numbers of which less is better, and of their negations.
var (
	lossName    = regexp.MustCompile(`(?i)loss|perplexity|(^|[^a-z])(err|error|ppl|nll|bpb|bpc|r?mse|mae|mape|wer|cer|fid)([^a-z]|$)`)
	negatedName = regexp.MustCompile(`(?i)neg|minus|^-`)
)

// chooseScore returns the score by how.checkpoint.best, and what keep_best makes of it if the user
// may not expect that. The score does not depend on keep_best, which may change while the job runs.
func (s *Source) chooseScore(numbers []Number) (score float64, m training.Metric, remark string) {
	best, n := s.program.options.Checkpoint.Best, numbers[0]
	if name := best.Min + best.Max; name != "" {
		i := slices.IndexFunc(numbers, func(n Number) bool { return n.Name == name })
		if i < 0 {
			return math.NaN(), m, fmt.Sprintf("no score: how.checkpoint.best names %s, which evaluate has not returned", name)
		}
		n = numbers[i]
	}
	switch {
	case !isFinite(n.Value):
		return math.NaN(), m, "no score: " + n.Name + " is not finite"
	case best.Min != "":
		return -n.Value, training.Metric{Name: n.Name, Lowest: true}, ""
	// A loss below 0 has probably been negated, so that the highest is best.
	case best.Max == "" && n.Value > 0 && lossName.MatchString(n.Name) && !negatedName.MatchString(n.Name):
		return -n.Value, training.Metric{Name: n.Name, Lowest: true, Guessed: true},
			"the lowest " + n.Name + " counts as best, unless how.checkpoint.best says otherwise"
	}
	return n.Value, training.Metric{Name: n.Name}, ""
}

func isFinite(x float64) bool { return !math.IsNaN(x) && !math.IsInf(x, 0) }

// averageSums implements training.Model.Figures. It adds the named sums in the order of the shards,
// and divides them as the loss is divided.
func averageSums(extras []string, count int64) map[string]float64 {
	figures := map[string]float64{}
	for _, extra := range extras {
		var shard struct{ Sums map[string]uint64 } // bits of float64
		_ = json.Unmarshal([]byte(extra), &shard)  // a shard without examples has no extra
		for name, bits := range shard.Sums {
			figures[curves.SumPrefix+name] += math.Float64frombits(bits)
		}
	}
	for name, sum := range figures {
		if figures[name] = sum / float64(count); !isFinite(sum) {
			delete(figures, name)
		}
	}
	return figures
}
