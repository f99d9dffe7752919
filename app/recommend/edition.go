package recommend

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/recommender/serving/server"
	"github.com/ringleader-dev/ringleader/worker/device"
)

// places says what the flags of a server name at one time.
type places struct {
	data, digest string
	model        string   // run or checkpoint; empty: none
	rankers      []string // the same for each arm
	arms         armSet
	listing      string // dataset.Meta.GrowthKey, which the digest does not cover
	// A data set opens without the files of its entry times, which a copy may bring later.
	missingFiles string
}

// edition is a data set of a server, with the sources of its models.
type edition struct {
	server.Edition
	places
	data    *present
	model   *modelSource   // nil: none
	rankers []*modelSource // the same for each arm
}

// editions follows the flags of a server to other data sets and runs. One goroutine uses it at a
// time.
type editions struct {
	opener  open.Opener
	options *ServeOptions
	device  device.Device
	warn    io.Writer

	current *edition
	refused string // the places and file stamps of the last edition that cannot be served
}

// maxPointer is the size of the largest file that names a place, in bytes.
const maxPointer = 4096

// followPlace returns the place that a flag names now. A symbolic link stands for its target, and a
// file for the path or URL that is its text.
func followPlace(place string) (string, error) {
	if place == "" || !open.IsLocal(place) {
		return place, nil
	}
	path, err := open.LocalPath(place)
	if err != nil {
		return "", err
	}
	target, err := filepath.EvalSymlinks(path)
	if err != nil {
		return place, nil // opening it names the cause
	}
	if info, err := os.Stat(target); err != nil || !info.Mode().IsRegular() || info.Size() > maxPointer {
		if target == path {
			return place, nil
		}
		return target, nil
	}
	text, err := os.ReadFile(target)
	named := strings.TrimSpace(string(text))
	if err != nil || named == "" || strings.Contains(named, "\n") {
		return "", exitcode.With(exitcode.Input, errors.Join(fmt.Errorf("%s: want a folder, or a file with one path or URL", place), err))
	}
	return resolveFrom(filepath.Dir(path), named), nil
}

// resolveFrom returns the place that a file in a folder names.
func resolveFrom(dir, named string) string {
	if strings.Contains(named, "://") || filepath.IsAbs(named) {
		return named
	}
	return filepath.Join(dir, named)
}

func (e *editions) findPlaces(ctx context.Context) (p places, err error) {
	if p.arms, err = e.options.readArms(); err != nil {
		return p, err
	}
	errs := make([]error, 2)
	p.data, errs[0] = followPlace(e.options.Data)
	p.model, errs[1] = followPlace(e.options.Checkpoint)
	for _, a := range p.arms.Arms {
		place, err := followPlace(a.Ranker)
		p.rankers, errs = append(p.rankers, place), append(errs, err)
	}
	if err := cmp.Or(errs...); err != nil {
		return p, err
	}
	meta, err := e.opener.ReadDataMeta(ctx, p.data)
	p.digest = meta.Digest
	p.listing = meta.GrowthKey()
	if err != nil || meta.Origin == "" && meta.ListingKey() == "" {
		return p, err
	}
	store, err := e.opener.Stores.OpenStore(ctx, p.data)
	if err != nil {
		return p, err
	}
	defer store.Close()
	for _, name := range []string{dataset.EnteredName, dataset.ImportedName} {
		if meta.RecordKey(name) == "" {
			continue
		}
		if _, err := store.Stat(ctx, dataset.GrowthDir+"/"+name); errors.Is(err, checkpoints.ErrNotExist) {
			p.missingFiles += name
		}
	}
	return p, nil
}

// openFirst opens the edition with which the server starts.
func (e *editions) openFirst(ctx context.Context) error {
	p, err := e.findPlaces(ctx)
	if err == nil {
		e.current, err = e.openEdition(ctx, p)
	}
	return err
}

// loadNext implements server.Options.NextEdition. It reads data and models that it has refused
// again only when their files change.
func (e *editions) loadNext(ctx context.Context) (*server.Edition, error) {
	p, err := e.findPlaces(ctx)
	if err != nil || reflect.DeepEqual(p, e.current.places) {
		return nil, err
	}
	attempt := fmt.Sprint(p) + stampData(ctx, e.opener.Stores, p.data)
	for _, run := range append([]string{p.model}, p.rankers...) {
		if run != "" {
			attempt += " " + stampRun(ctx, e.opener.Stores, run)
		}
	}
	if attempt == e.refused {
		return nil, nil
	}
	refuse := func(err error) {
		if exitcode.Of(ctx, err) == exitcode.Input && !errors.Is(err, checkpoints.ErrDenied) {
			e.refused = attempt
		}
	}
	next, err := e.openEdition(ctx, p)
	if err != nil {
		refuse(err)
		return nil, err
	}
	next.Done = func(err error) {
		unused := next
		if refuse(err); err == nil {
			unused, e.current = e.current, next
		}
		if err := unused.close(); err != nil {
			fmt.Fprintln(e.warn, "ringleader: close data set:", err)
		}
	}
	return &next.Edition, nil
}

func (e *editions) openEdition(ctx context.Context, p places) (_ *edition, err error) {
	o, next := e.options, &edition{places: p}
	var first *open.Checkpoint
	if p.model != "" {
		next.model = &modelSource{
			opener: e.followingOpener(), flag: "--checkpoint ", runURL: p.model, towersOnly: o.TowersOnly, device: e.device, warn: e.warn,
			serving: e.current != nil, embeddings: o.Embeddings, score: o.Score,
		}
		if first, err = next.model.readNewest(ctx); err != nil {
			return nil, next.model.nameFlag(err)
		}
	}
	late := first != nil && !p.arms.hasRanker() && !first.Job.What.HasProgram()
	if next.data, err = openPresent(ctx, e.opener, p.data, o.AsOf, late); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, next.close())
		}
	}()
	next.Data, next.AsOfMS, next.digest = next.data.Dataset, next.data.asOfMS, next.data.digest
	next.Stored = next.data.stored
	if p.arms.hasRanker() {
		if err := next.Data.UseKeptRequests(ctx); err != nil {
			return nil, open.WithStoreCode(fmt.Errorf("--data %s: %w", o.Data, err))
		}
	}
	if err := e.checkData(next); err != nil {
		return nil, exitcode.With(exitcode.Input, fmt.Errorf("--data %s: %w", o.Data, err))
	}
	if next.Experiment, err = p.arms.makeDesign(); err != nil {
		return nil, err
	}
	if next.Policies, err = p.arms.makePolicies(next.Data); err != nil {
		return nil, err
	}
	if first != nil {
		if err := e.addModel(ctx, next, first); err != nil {
			return nil, err
		}
	}
	next.rankers, next.Rankers = make([]*modelSource, len(p.rankers)), make([]*server.Model, len(p.rankers))
	for arm, run := range p.rankers {
		if run == "" {
			continue
		}
		next.rankers[arm] = &modelSource{opener: e.followingOpener(), flag: p.arms.nameRankerFlag(arm), runURL: run, data: next.Data, ranker: true, warn: e.warn}
		if next.Rankers[arm], err = next.rankers[arm].loadFirst(ctx); err != nil {
			return nil, err
		}
	}
	return next, nil
}

// followingOpener returns an opener for one modelSource: see open.Stores.Following.
func (e *editions) followingOpener() open.Opener {
	following := e.opener
	following.Stores = e.opener.Stores.Following(e.warn)
	return following
}

// checkData refuses a data set that lacks what the ranker needs, or most of what the server has.
func (e *editions) checkData(next *edition) error {
	m := next.Data.Meta()
	if next.arms.hasRanker() && m.Ranking == nil {
		return errors.New("it has no ranking requests, from which the counters of --ranker come; import it with --requests, or add pages with `data add --served`")
	}
	if e.current == nil {
		return nil
	}
	old := e.current.Data.Meta()
	// Retiring loses no item, and the next data set need not have the items that are retired now.
	offered := old.Items - len(e.current.Data.RetiredItems())
	if 2*m.Users < old.Users || 2*m.Items < offered {
		return fmt.Errorf("it has %d users and %d items, and the server has %d and %d; "+
			"want a data set with the whole log, from `ringleader data add`, or a new server", m.Users, m.Items, old.Users, offered)
	}
	if next.arms.hasRanker() && e.current.arms.hasRanker() && !slices.Equal(m.Ranking.Labels, old.Ranking.Labels) {
		return fmt.Errorf("it has the labels %q; want %q, or a new server", m.Ranking.Labels, old.Ranking.Labels)
	}
	return nil
}

// addModel loads the model that finds items, and what the terms of its score know.
func (e *editions) addModel(ctx context.Context, next *edition, first *open.Checkpoint) (err error) {
	s := next.model
	s.data, s.sample, s.asOfMS = next.Data, next.data.sample, next.AsOfMS
	s.scores = newScoreSource(e.opener, s.sample, s.asOfMS)
	if next.Model, err = s.loadModel(ctx, first); err != nil {
		return s.nameFlag(err)
	}
	if !s.towersOnly && !s.usesStoredTerms {
		next.data.noteLaterFit(e.warn)
	}
	return nil
}

func (e *edition) close() error {
	if e.model != nil {
		e.model.close()
	}
	return e.data.close()
}
