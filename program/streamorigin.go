package program

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/job/project"
	"github.com/ringleader-dev/ringleader/program/internal/parts"
	"github.com/ringleader-dev/ringleader/program/internal/pyproc"
)

// Origin is the checkpoint of a stream that a job resumes or forks.
type Origin struct {
	What      job.What // of its job
	State     ringleader.Digest
	Positions []checkpoints.Position // nil at step 0
	Store     checkpoints.Store      // of its run
	Fork      bool
}

// continueOrigin makes the record of a job from that of its origin, and compares what that has
// read.
func (s *streamOpening) continueOrigin(ctx context.Context) error {
	o, w := s.options.Origin, &s.options.What
	inherits := o.Fork && w.Epochs > 0
	if !inherits && nameOrderChange(&o.What, w) != "" { // the caller refuses it after step 0
		return s.makeRecord(ctx, listRange(0, len(s.listing.Names)))
	}
	was, err := parts.Read(ctx, o.Store, o.What.Digest())
	if err == nil && was == nil {
		was, err = s.recoverOrigin(ctx)
	}
	if s.notes = nil; err == nil {
		err = s.alignNames(ctx, was)
	}
	if err != nil {
		return err
	}
	trained := was.Progress(newOrder(&o.What), o.Positions)
	var failure error
	isRepaired := func(part int, size int64) bool {
		found, err := parts.IsRepaired(ctx, o.Store, o.What.Digest(), part, size)
		failure = errors.Join(failure, err)
		return found
	}
	s.isPlain = false
	if inherits {
		err = s.inheritParts(ctx, was, trained, isRepaired)
	} else {
		s.noteRenamed()
		err = s.keepParts(ctx, was, trained, isRepaired)
	}
	if failure != nil {
		return fmt.Errorf("read the sizes of repaired parts: %w", failure)
	}
	return err
}

// recoverOrigin makes the record of an origin whose store has none.
func (s *streamOpening) recoverOrigin(ctx context.Context) (*parts.Record, error) {
	was := &s.options.Origin.What
	places, err := s.findRecorded(ctx, was.Program.DataSample)
	isFound := len(places) > 0
	if !isFound {
		places = listRange(0, len(s.listing.Names))
	}
	if s.record, s.places = (&parts.Record{Version: parts.Version, Parts: s.listing.Select(places)}), places; err == nil {
		err = s.digestParts(ctx)
	}
	if err == nil && !isFound {
		err = s.refuse("the checkpoint has positions in a stream, which mean other examples in this job (changed: %s), and "+
			"its run has no folder %s; want no such change, or --start-from, which begins the stream anew",
			nameChangedPart(was.Program.DataSample, s.record.Sample), checkpoints.PartsFolder)
	}
	if err == nil && !s.options.Origin.Fork {
		err = s.surveyParts(ctx)
	}
	return s.record, err
}

// readsAlike tells whether the job has the code and the settings of its origin.
func (s *streamOpening) readsAlike() bool {
	a, b := &s.options.Origin.What.Program, &s.options.What.Program
	sameFiles := len(project.ListChanged(a.Files, b.Files)) == 0
	if b.Files == "" { // without a project, the hashes of modules are known only after the opening
		sameFiles = project.WithImports(a.Files, nil) == ""
	}
	return a.Source == b.Source && a.Config == b.Config && a.Env == b.Env && a.Columns == b.Columns && sameFiles
}

// keepParts gives a job the parts and the positions of its origin.
func (s *streamOpening) keepParts(ctx context.Context, was *parts.Record, trained []parts.Part, isRepaired func(int, int64) bool) error {
	o, r := s.options.Origin, *was
	places, isMoved, err := s.listing.Locate(was)
	if err != nil {
		if places, _ = s.findRecorded(ctx, was.Sample); len(places) == 0 {
			return s.refuse("%v; want all parts with which the job began, or --fork with what.epochs, which trains "+
				"what is left of any parts", err)
		}
		isMoved = true
	}
	s.record, s.places, r.Parts, r.Sampled = &r, places, slices.Clone(was.Parts), slices.Clone(was.Sampled)
	var repaired []string
	listed := s.listing.Select(places)
	if text := parts.NoteFolders(trained, listed); text != "" {
		s.notes = append(s.notes, text)
	}
	for i, now := range listed {
		if now.Size != r.Parts[i].Size && !isRepaired(i, now.Size) {
			if !mayChange(trained[i]) {
				return s.refuse("%v", parts.RefuseChange(trained[i], now.Size))
			}
			repaired = append(repaired, now.Name)
		}
		r.Parts[i].Name, r.Parts[i].Size, r.Parts[i].Inside = now.Name, now.Size, now.Inside
	}
	if o.Fork {
		r.Sampled, r.Start, r.Follows = nil, nil, ""
		if !s.readsAlike() {
			r.Form = nil
		}
		if err := s.surveyParts(ctx); err != nil {
			return err
		}
		s.noteColumns(was.Form)
		err = s.comparePositions(ctx, was)
	} else {
		repaired, err = s.compareSamples(ctx, trained, isMoved, repaired)
	}
	if len(repaired) > 0 {
		s.note("%s changed after the job began; the job goes on with what is there now", parts.Count(repaired))
	}
	s.noteOthers()
	s.isPlain = len(s.notes) == 0 && r.Follows == "" && s.hasPlainDigest(ctx)
	return err
}

// hasPlainDigest tells whether a worker without the record would make the same one.
func (s *streamOpening) hasPlainDigest(ctx context.Context) bool {
	places, err := s.findRecorded(ctx, s.record.Sample)
	return err == nil && slices.Equal(places, s.places) &&
		!slices.ContainsFunc(s.record.Sampled, func(x parts.Sample) bool { return x.First != x.Now })
}

// mayChange tells whether a part may have another size: it is unread, or a hash covers what was
// read.
func mayChange(p parts.Part) bool {
	return p.Passes == 0 && !slices.ContainsFunc(p.Begun, func(r parts.Reading) bool { return !r.Order.Compared })
}

// compareSamples reads the first examples of some parts again for a resume. It adds to the names of
// repaired parts.
func (s *streamOpening) compareSamples(ctx context.Context, trained []parts.Part, isMoved bool, repaired []string) ([]string, error) {
	r := s.record
	hashes, err := s.hashSamples(ctx, r.Sampled)
	for i, hash := range hashes {
		sample := &r.Sampled[i]
		if hash == sample.Now {
			continue
		}
		p := trained[sample.Part]
		isRepair := !isMoved && mayChange(p)
		if isRepair {
			if isRepair, err = s.hasSameBeginning(ctx, sample.Part, p); err != nil {
				return nil, err
			}
		}
		if !isRepair {
			return nil, s.refuse("read yields other examples of %s than when the job began; want the file as it was, "+
				"or --fork for another read", parts.Show(p.Name))
		}
		if !slices.Contains(repaired, p.Name) {
			repaired = append(repaired, p.Name)
		}
		sample.Now = hash
	}
	return repaired, err
}

// hasSameBeginning tells whether read still yields what was trained of a part that no pass has
// ended. A sample may reach beyond that, into rows that were repaired.
func (s *streamOpening) hasSameBeginning(ctx context.Context, part int, p parts.Part) (bool, error) {
	var request pyproc.SurveyRequest
	var hashes []int64
	for pass, reading := range p.Begun {
		request.Spots, hashes = append(request.Spots, pyproc.Spot{Part: part, Pass: int64(pass), Offset: reading.Offset}), append(hashes, reading.Hash)
	}
	if len(hashes) == 0 {
		return true, nil
	}
	found, err := s.survey(ctx, request)
	return slices.Equal(found.Hashes, hashes), err
}

// comparePositions reads the open parts of a fork without epochs again. If read has changed, the
// fork gets positions with the new hashes.
func (s *streamOpening) comparePositions(ctx context.Context, was *parts.Record) error {
	o, r := s.options.Origin, s.record
	start := slices.Clone(o.Positions)
	var spots []pyproc.Spot
	var hashes []*int64
	for shard, at := range start {
		if at.Offset > 0 && at.Place < int64(len(r.Parts)) {
			spots = append(spots, pyproc.Spot{Part: s.order.Deal(len(r.Parts), at.Pass)[at.Place], Pass: at.Pass, Offset: at.Offset})
			hashes = append(hashes, &start[shard].Hash)
		}
	}
	err := s.compareSpots(ctx, spots, hashes, func(part int) bool { return r.Parts[part].Size == was.Parts[part].Size })
	if !slices.Equal(start, o.Positions) {
		r.Start, r.Follows = start, o.State.String()
	}
	return err
}

// compareSpots reads open parts up to their offsets. A fork with other code or settings may yield
// other values for the same files: it then skips as many examples, and gets new hashes.
func (s *streamOpening) compareSpots(ctx context.Context, spots []pyproc.Spot, hashes []*int64, hasSameSize func(part int) bool) error {
	if len(spots) == 0 {
		return nil
	}
	found, err := s.survey(ctx, pyproc.SurveyRequest{Spots: spots})
	var changed []string
	for i, hash := range found.Hashes {
		name := s.record.Parts[spots[i].Part].Name
		switch {
		case hash == *hashes[i]:
			continue
		case hash < 0:
			return s.refuse("read yields fewer than the %d examples of %s that the source has trained; want a read that "+
				"yields as many as before, or a source that has ended its parts", spots[i].Offset, parts.Show(name))
		case s.readsAlike() || !hasSameSize(spots[i].Part):
			return s.refuse("read yields other examples of %s than when its first %d were trained; want the file as it was",
				parts.Show(name), spots[i].Offset)
		}
		*hashes[i], changed = hash, append(changed, name)
	}
	if len(changed) > 0 {
		s.note("read yields other values than in the source for %s that it has begun; the fork skips as many examples as "+
			"were trained, which are the same ones unless read now drops, adds or reorders some", parts.Count(changed))
	}
	return err
}

// inheritParts gives a fork with epochs the examples of the listing that no ancestor has trained.
func (s *streamOpening) inheritParts(ctx context.Context, was *parts.Record, trained []parts.Part, isRepaired func(int, int64) bool) error {
	o, known := s.options.Origin, slices.Concat(trained, was.Trained)
	if err := s.forgetGrown(ctx, known); err != nil {
		return err
	}
	in, err := parts.Inherit(&s.listing, known, s.order.Epochs, func(i int, size int64) bool {
		return i < len(trained) && isRepaired(i, size)
	})
	if err != nil {
		return s.refuse("%v", err)
	}
	r := &parts.Record{
		Version: parts.Version, Parts: in.Parts, Trained: in.Trained, Follows: o.State.String(), Statistics: was.Statistics,
	}
	s.record, s.places, s.notes = r, in.Places, append(s.notes, in.Notes...)
	if err := s.digestParts(ctx); err != nil {
		return err
	}
	// Two days without new parts are two jobs.
	r.Digest = fmt.Sprintf("%x", sha256.Sum256([]byte(r.Digest+r.Follows)))
	r.Sample = fmt.Sprintf("%d:%.12s", len(r.Parts), r.Digest)
	if s.readsAlike() {
		r.Form = was.Form
	}
	sizes := map[string]int64{}
	for _, p := range known {
		sizes[p.Name] = p.Size
	}
	var spots []pyproc.Spot
	var hashes []*int64
	for i, p := range r.Parts {
		for j, reading := range p.Begun {
			if reading.Order.Columns != s.order.Columns {
				return s.refuse("what.program.columns differs from the source, which has only begun %s; want a source "+
					"that has ended its parts", parts.Show(p.Name))
			}
			spots, hashes = append(spots, pyproc.Spot{Part: i, Pass: p.Passes + int64(j), Offset: reading.Offset}), append(hashes, &p.Begun[j].Hash)
		}
		if was, isKnown := sizes[p.Name]; isKnown && was != p.Size && p.Passes == 0 && !mayChange(p) {
			return s.refuse("%v", parts.RefuseChange(parts.Part{Name: p.Name, Size: was}, p.Size))
		}
	}
	if err := s.compareSpots(ctx, spots, hashes, func(i int) bool { return r.Parts[i].Size == sizes[r.Parts[i].Name] }); err != nil {
		return err
	}
	s.noteParts()
	err = s.surveyParts(ctx)
	s.noteColumns(was.Form)
	return err
}

// noteColumns names a column that differs from the source's. A fork with other code or settings may
// mean that, but a daily fork with a larger table does not.
func (s *streamOpening) noteColumns(was map[string]string) {
	now := s.record.Form
	for _, name := range slices.Sorted(maps.Keys(was)) {
		if len(now) > 0 && now[name] != was[name] {
			s.note("the column %s is %s, and was %s in the source; if the fork's read has not changed it, the files have",
				parts.Show(name), cmp.Or(now[name], "missing"), was[name])
		}
	}
}
