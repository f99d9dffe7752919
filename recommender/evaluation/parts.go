package evaluation

import (
	"context"
	"fmt"
	"slices"

	"github.com/ringleader-dev/ringleader/recommender/scoring"
)

// rankModel ranks with the model's score. It also returns the rankings by parts of the score that
// need the same towers, by their rows in the report.
func (e *embedder) rankModel(ctx context.Context, o *Options, p *population) (model *ranking, parts map[string]*ranking, err error) {
	parts = map[string]*ranking{}
	p.beginStage(o, "model")
	if o.Learned == nil || !o.SkipBaselines {
		towers := newRanking(len(p.members))
		if model, err = e.rankMembers(ctx, p, o.Threads, towers); err != nil {
			return nil, nil, err
		}
		switch {
		case e.terms != nil && o.Learned != nil:
			parts[towersName], parts[withTermsName] = towers, model
		case e.terms != nil:
			parts[towersName] = towers
		case o.Learned != nil:
			parts[towersName] = model
		}
	}
	if o.Learned != nil {
		e.useLearned(o.Learned)
		p.keepProfiles()
		model, err = e.rankLearned(ctx, p, o.Threads)
	}
	return model, parts, err
}

// addBaselines compares the model with the baselines, and with the parts of its score.
func (r *Report) addBaselines(ctx context.Context, o *Options, p *population, model *ranking, parts map[string]*ranking) (err error) {
	if r.Baselines, err = evaluateBaselines(ctx, o, p, model); err != nil {
		return err
	}
	if r.Terms != nil {
		if parts[termsName], err = rankWithTermsAlone(ctx, *o, p); err != nil {
			return fmt.Errorf("%s: %w", termsName, err)
		}
	}
	if o.Learned != nil {
		if parts[countsName], err = rankWithCountsAlone(ctx, *o, p); err != nil {
			return fmt.Errorf("%s: %w", countsName, err)
		}
	}
	for name, part := range parts {
		if part != nil {
			r.Baselines[name] = p.compareRanking(part, model)
		}
	}
	if p.items > scoring.MostRelated {
		const note = "the baseline ease_decayed_90d knows only the %d most popular of the %d items"
		r.Notes = append(r.Notes, fmt.Sprintf(note, scoring.MostRelated, p.items))
	}
	r.Notes = append(r.Notes, collectTraining(o.Data, p.meta.CutMS).noteSample()...)
	return nil
}

// describeScore returns the sentences about the model's score and the rows of its parts.
func (r *Report) describeScore(termsChosenOn string) (text string) {
	about := func(row, sentence string) {
		if _, has := r.Baselines[row]; has {
			text += sentence
		}
	}
	if r.Score != nil {
		text = fmt.Sprintf(withLearned, r.Score.All, r.Score.NewOnly)
		about(countsName, learnedParts)
		about(withTermsName, termsInstead+termsChosenOn)
	} else if r.Terms != nil {
		text = withTerms + termsChosenOn
		about(towersName, towersAlone)
	}
	about(termsName, termsAlone)
	return text
}

// noteLeaks says if the model or its stored terms may know the targets.
func (r *Report) noteLeaks(o *Options, p *population) {
	seenMS := max(o.TrainedUntilMS, o.SeenUntilMS)
	if o.Protocol == Window && seenMS > p.meta.CutMS {
		r.Notes = append(r.Notes, "the model was trained on actions after the cut, so its figures are too high")
	}
	hasSeenTarget := func(m member) bool { return len(m.times) > 0 && m.times[0] <= seenMS }
	if o.Protocol != Window && o.OtherImport && slices.ContainsFunc(p.members, hasSeenTarget) {
		r.Notes = append(r.Notes, "the model was trained on another import that covers the time of the targets; "+
			"if that has these users' actions, its figures are too high")
	}
	knowsTargets := func(m member) bool { return m.endMS < o.TermsUntilMS }
	if r.Terms != nil && r.Score == nil && o.TermsUntilMS != 0 && slices.ContainsFunc(p.members, knowsTargets) {
		r.Notes = append(r.Notes, "the stored terms were chosen on days of evaluated targets, also with the evaluated users, "+
			"so the model's figures may be too high; --terms-before-cut leaves them out")
	}
}
