package program

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/internal/objection"
	"github.com/ringleader-dev/ringleader/internal/printable"
	"github.com/ringleader-dev/ringleader/job/inputs"
	"github.com/ringleader-dev/ringleader/program/internal/parts"
	"github.com/ringleader-dev/ringleader/program/internal/pyproc"
)

// A job owns its list of parts. The first opening makes a parts.Record. Whoever opens the job again
// finds those parts among what dataset returns then. streamorigin.go has resumes and forks.

// streamOpening chooses the parts of a job in a process that has opened the program.
type streamOpening struct {
	loader
	order  parts.Order
	native []string // threads of libraries that a fork of the process lacks

	listing parts.Listing
	renamed []renamedPart // by alignNames
	openedStream
}

// openedStream is the stream of an opened program.
type openedStream struct {
	record  *parts.Record
	places  []int         // of the record's parts in the listing
	changed map[int]int64 // by part: its size, if it is not that of the record
	notes   []string
	// objections count only where the job is opened, like the preflight's.
	objections []objection.Objection
	// isPlain says that the record follows from the listing, so that a worker can make it again.
	isPlain bool
	isNew   bool // the store lacks the record
}

// describeStream returns the field "stream" of the request that opens a program.
func describeStream(o *Options) *pyproc.Stream {
	return &pyproc.Stream{
		Order: pyproc.StreamOrder(newOrder(&o.What)), Secrets: append([]string{}, slices.Sorted(maps.Keys(o.Secrets.Map()))...),
		Continues: o.Origin != nil && o.What.Epochs > 0 || o.record != nil && len(o.record.Parts) == 0, Apart: o.isApart,
	}
}

// openStream makes some of the parts that dataset has returned those of the job.
func openStream(ctx context.Context, l loader, native []string) (*openedStream, error) {
	o := l.options
	s := &streamOpening{loader: l, order: newOrder(&o.What), native: native}
	s.changed = map[int]int64{}
	began := time.Now()
	if err := s.call(ctx, pyproc.ListPartsRequest{Folders: o.record == nil}, &s.listing); err != nil {
		return nil, err
	}
	hasSecrets := s.listing.Clean(s.hideInPart) || s.listing.Signed
	var err error
	switch w := &o.What.Program; {
	case o.record != nil:
		err = s.followRecord(ctx)
	case o.Origin != nil:
		err = s.continueOrigin(ctx)
	case w.DataSample != "":
		s.isNew = true
		err = s.recoverRecord(ctx, w.DataSample)
	default:
		err = s.makeRecord(ctx, listRange(0, len(s.listing.Names)))
	}
	if err != nil {
		return nil, err
	}
	if s.record != o.record {
		s.record.Time, s.record.Folder, s.record.Apart = began.UnixNano(), s.listing.Folder, o.isApart
	}
	s.isPlain = s.isPlain && !hasSecrets && !o.isApart
	_, err = s.chooseParts(ctx)
	return &s.openedStream, err
}

// makeRecord makes the record of a job that begins with some parts of the listing.
func (s *streamOpening) makeRecord(ctx context.Context, places []int) error {
	s.record, s.places, s.isPlain = &parts.Record{Version: parts.Version, Parts: s.listing.Select(places)}, places, true
	if s.order.Epochs == 0 && len(places) < s.order.Shards { // shards would share a part
		return &Error{Text: fmt.Sprintf("what.shards is %d, and dataset returned %d parts; want at least a part for "+
			"each shard: fewer shards, or smaller parts, such as row groups; or what.epochs", s.order.Shards, len(places))}
	}
	if err := s.digestParts(ctx); err != nil {
		return err
	}
	if err := s.surveyParts(ctx); err != nil {
		return err
	}
	if checkpoints.HaveEnded(s.record.Start) {
		return s.refuse("read yields no examples for any part; want parts with examples")
	}
	s.noteParts()
	return nil
}

// digestParts fills in the digest of the record's parts.
func (s *streamOpening) digestParts(ctx context.Context) error {
	r := s.record
	answer, err := s.chooseParts(ctx)
	if err != nil {
		return err
	}
	r.Digest, r.Sample = answer.Digest, fmt.Sprintf("%d:%.12s", len(r.Parts), answer.Digest)
	if !s.listing.Signed { // the sample is part of the job, which others may see
		r.Sample += answer.Sizes
	}
	return nil
}

// sampledParts is how many parts an opening reads the first examples of.
const sampledParts = 4

// surveyParts fills in what only reading tells: the samples, the form and the empty shards.
func (s *streamOpening) surveyParts(ctx context.Context) error {
	r, request := s.record, pyproc.SurveyRequest{}
	for i, n := 0, len(r.Parts); i < n; i += (n + sampledParts - 1) / sampledParts {
		request.Sampled = append(request.Sampled, i)
	}
	request.Ends = s.order.Epochs > 0 || !s.order.Shuffled // or a shard gets any part in time
	found, err := s.survey(ctx, request)
	if err != nil {
		return err
	}
	for i, part := range request.Sampled {
		r.Sampled = append(r.Sampled, parts.Sample{Part: part, First: found.Sampled[i], Now: found.Sampled[i]})
	}
	if found.Tables {
		s.note("read yields tables, and each counts as one example; if their rows are the examples, want what.program.columns: true")
	}
	if len(found.Empty) > 0 || s.order.Epochs > 0 {
		r.Start = make([]checkpoints.Position, s.order.Shards)
	}
	for _, shard := range found.Empty {
		r.Start[shard] = checkpoints.EndPosition(s.order.Epochs)
	}
	if r.Form = found.Form; len(found.Empty) > 0 && s.order.Epochs == 0 {
		s.note("shard %d gets only empty parts, and trains nothing; other what.shards or the default "+
			"what.program.shuffle would give it examples", found.Empty[0])
	}
	s.noteSmallBatches(len(found.Empty))
	return nil
}

// noteSmallBatches says so if the parts of a job with epochs leave shards idle: from its first step
// on, or for a large share of its steps.
func (s *streamOpening) noteSmallBatches(idle int) {
	const lowFill = 0.7
	o := s.order
	if o.Epochs == 0 || idle == o.Shards {
		return
	}
	const advice = "each shard reads whole parts, so want more and smaller parts, such as row groups, or fewer what.shards with more examples each"
	if whole := o.Shards * o.Batch; idle > 0 {
		s.note("%d of %d shards get no examples, so a batch has at most %d examples in place of %d; %s",
			idle, o.Shards, (o.Shards-idle)*o.Batch, whole, advice)
	} else if fill := o.EstimateFill(s.record.Parts); fill < lowFill {
		s.note("some shards end long before others, so a batch has about %.0f examples on average in place of %d; %s",
			fill*float64(whole), whole, advice)
	}
}

// noteParts says what cannot be compared later.
func (s *streamOpening) noteParts() {
	if name, found := parts.FindEqual(s.record.Parts); found {
		s.note("two parts have the name %s; the job trains both, and no fork with what.epochs can follow it", parts.Show(name))
	}
	var unmeasured []string
	for _, p := range s.record.Parts {
		if p.Size == parts.NoFile && p.Inside == "" {
			unmeasured = append(unmeasured, p.Name)
		}
	}
	if len(unmeasured) > 0 {
		s.note("no file was found for %s, so no sizes are compared: a change shows only while a part is open",
			parts.Count(unmeasured))
	}
}

// findRecorded returns the places of the parts of a job whose store has no record, such as one of
// version 0.5, or nil.
func (s *streamOpening) findRecorded(ctx context.Context, sample string) ([]int, error) {
	first, _, _ := strings.Cut(sample, " ")
	_, digest, _ := strings.Cut(first, ":")
	var found struct{ Listed []int }
	err := s.call(ctx, pyproc.FindPartsRequest{Count: inputs.CountSampled(first), Digest: digest}, &found)
	return found.Listed, err
}

// recoverRecord makes the record of a job that another machine has opened. If this one lacks its
// parts, it takes all, and the comparison with the job names the difference.
func (s *streamOpening) recoverRecord(ctx context.Context, sample string) error {
	places, err := s.findRecorded(ctx, sample)
	if err != nil {
		return err
	}
	if len(places) == 0 {
		places = listRange(0, len(s.listing.Names))
	}
	err = s.makeRecord(ctx, places)
	s.notes = nil // the other machine has made them
	s.noteOthers()
	return err
}

// followRecord finds the parts of a job that was opened before, and compares them.
func (s *streamOpening) followRecord(ctx context.Context) (err error) {
	r := s.options.record
	differ := func(cause error) error {
		return &Error{Local: true, Text: fmt.Sprintf("%s: the parts on this worker differ from those of the job (%v); "+
			"give all workers the same data and files", filepath.Base(s.options.What.Program.File), cause)}
	}
	if err := s.alignNames(ctx, r); err != nil {
		return err
	}
	s.noteRenamed()
	s.record = r
	if s.places, _, err = s.listing.Locate(r); err != nil {
		// The job may be of one day among many, in a folder of this machine's own.
		if s.places, _ = s.findRecorded(ctx, r.Sample); len(s.places) == 0 {
			return differ(err)
		}
	}
	for i, at := range s.places {
		if size := s.listing.Sizes[at]; size != r.Parts[i].Size {
			if s.changed[i] = size; s.listing.Changed[at] < r.Time { // an old copy, and no repair
				return differ(fmt.Errorf("the size of %s is %d bytes, and was %d", parts.Show(r.Parts[i].Name), size, r.Parts[i].Size))
			}
		}
	}
	samples := slices.DeleteFunc(slices.Clone(r.Sampled), func(x parts.Sample) bool {
		_, hasChanged := s.changed[x.Part]
		return hasChanged
	})
	hashes, err := s.hashSamples(ctx, samples)
	for i, hash := range hashes {
		switch part := samples[i].Part; {
		case hash == samples[i].Now:
		case s.listing.Changed[s.places[part]] < r.Time:
			return differ(fmt.Errorf("the first examples of %s", parts.Show(r.Parts[part].Name)))
		default: // a reader compares it as far as it was trained
			s.note("%s was written anew after the job began, and has other examples", parts.Show(r.Parts[part].Name))
		}
	}
	s.noteOthers()
	return err
}

func (s *streamOpening) hashSamples(ctx context.Context, samples []parts.Sample) ([]string, error) {
	var request pyproc.SurveyRequest
	for _, sample := range samples {
		request.Sampled = append(request.Sampled, sample.Part)
	}
	found, err := s.survey(ctx, request)
	return found.Sampled, err
}

// noteOthers names the parts that have come since the first opening.
func (s *streamOpening) noteOthers() {
	trained := make(map[string]bool, len(s.record.Trained))
	for _, p := range s.record.Trained {
		trained[p.Name] = true
	}
	others := slices.DeleteFunc(s.listing.NameOthers(s.places), func(name string) bool { return trained[name] })
	if len(others) > 0 {
		s.note("the job keeps the parts with which it began, and ignores %s that dataset returns now; "+
			"--fork with what.epochs trains new parts", parts.Count(others))
	}
}

func (s *streamOpening) note(format string, args ...any) {
	s.notes = append(s.notes, fmt.Sprintf(format, args...))
}

func (s *streamOpening) refuse(format string, args ...any) error {
	text := filepath.Base(s.options.What.Program.File) + ": " + fmt.Sprintf(format, args...)
	return &Error{Text: s.options.redactor.Hide(text)}
}

// chosen is what Python says about the parts that it was given.
type chosen struct{ Digest, Sizes string }

// chooseParts tells Python the record as far as it is known. Later copies of the process have it.
func (s *streamOpening) chooseParts(ctx context.Context) (answer chosen, err error) {
	r := s.record
	request := pyproc.ChoosePartsRequest{Listed: append([]int{}, s.places...), Digest: r.Digest, Form: r.Form}
	for i, p := range r.Parts {
		if p.IsTouched() {
			request.Inherited = append(request.Inherited, describeInherited(i, p))
		}
	}
	for _, sample := range r.Sampled {
		request.Sampled = append(request.Sampled, sample.First)
	}
	return answer, s.call(ctx, request, &answer)
}

// describeInherited says what earlier jobs have trained of the part at a place of the record.
func describeInherited(place int, p parts.Part) pyproc.InheritedPart {
	inherited := pyproc.InheritedPart{Part: place, Passes: p.Passes}
	for _, r := range p.Begun {
		inherited.Begun = append(inherited.Begun, pyproc.Reading{
			Order: pyproc.StreamOrder(r.Order), Digest: r.Digest, Spot: pyproc.Spot{Part: r.Part, Pass: r.Pass, Offset: r.Offset}, Hash: r.Hash,
		})
	}
	return inherited
}

// surveyed is the answer to a pyproc.SurveyRequest.
type surveyed struct {
	Sampled []string
	Hashes  []int64 // of the spots; -1: the part ends before
	Empty   []ringleader.Shard
	Form    map[string]string
	Tables  bool
}

// errLacksThreads says that read has hung in a fork of a process with native threads.
var errLacksThreads = errors.New("read runs in a fork, which lacks the native threads of the process")

func (s *streamOpening) survey(ctx context.Context, request pyproc.SurveyRequest) (answer surveyed, err error) {
	if _, err := s.chooseParts(ctx); err != nil {
		return answer, err
	}
	fork, err := s.fork()
	if err != nil {
		return answer, err
	}
	if err = callProcess(ctx, fork, request, &answer, pyproc.CallOptions{Timeout: s.options.openTimeout()}); err == nil {
		fork.End()
		return answer, nil
	}
	hangs := errors.Is(err, pyproc.ErrIdle) && len(s.native) > 0
	if err = endProcessAfter(ctx, fork, err); hangs {
		err = fmt.Errorf("%w; or it waits for ever: %w (%s); want their library used only inside of dataset and read",
			err, errLacksThreads, printable.Escape(strings.Join(s.native[:min(len(s.native), 4)], ", ")))
	}
	return surveyed{}, err
}
