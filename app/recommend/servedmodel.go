package recommend

import (
	"context"
	"errors"
	"fmt"
	"io"
	"reflect"
	"strings"

	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore/runname"
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/job/recspec"
	"github.com/ringleader-dev/ringleader/program"
	"github.com/ringleader-dev/ringleader/recommender/evaluation"
	"github.com/ringleader-dev/ringleader/recommender/scoring"
	"github.com/ringleader-dev/ringleader/recommender/serving"
	"github.com/ringleader-dev/ringleader/recommender/serving/server"
	"github.com/ringleader-dev/ringleader/worker/device"
)

// modelSource finds the models of a run.
type modelSource struct {
	opener     open.Opener
	flag       string // that names the run, up to the beginning of the name
	runURL     string
	ranker     bool // the run trains a ranking model
	towersOnly bool
	score      Score
	scores     *scoreSource
	serving    bool             // the server answers requests already
	data       *dataset.Dataset // of the server
	sample     *dataset.Dataset // users on which the terms of the score are chosen
	asOfMS     int64
	embeddings string // see ServeOptions
	device     device.Device
	warn       io.Writer

	newest runView // when a model was loaded last
	found  runView // when a checkpoint was read last
	served *server.Model
	known  *scoring.Catalogue // of the sample; nil until a model needs it

	choice scoreChoice // of the newest model
	// awaitsEmbeddings says that the files of embeddings could not be read for the newest model.
	awaitsEmbeddings bool
	embeddingsStamp  string // of the files that were found damaged for that model

	usesStoredTerms bool // the newest model ranks with terms that its run has stored

	program *program.Program // of the run's job; nil before the first model, and for other jobs
}

// runView is what a run had at one time.
type runView struct {
	dir   string // of the newest checkpoint
	stamp string // see stampRun; empty unless that checkpoint was damaged, or no result
}

// loadNext returns the model of a newer checkpoint, or the same model with embeddings that have
// arrived, or nil. Damaged files are read again only when they change. s may be nil.
func (s *modelSource) loadNext(ctx context.Context) (*server.Model, error) {
	if s == nil {
		return nil, nil
	}
	newest, err := findNewest(ctx, s.opener.Stores, s.runURL)
	if err != nil {
		return nil, err
	}
	hasChanged := s.newest.stamp != "" && s.newest.stamp != stampRun(ctx, s.opener.Stores, s.runURL)
	if newest == s.newest.dir && !hasChanged {
		return s.retryEmbeddings(ctx), nil
	}
	before := s.served
	c, err := s.readNewest(ctx)
	if isDamaged := checkpoints.IsDamage(err); isDamaged || errors.Is(err, runname.ErrNoResult) {
		if s.newest = s.found; isDamaged {
			fmt.Fprintf(s.warn, "ringleader: skipped checkpoint: %v\n", err)
		}
		return nil, nil // the present model stays until the run has an intact result
	} else if err != nil {
		return nil, err
	}
	m, err := s.loadModel(ctx, c)
	if err != nil || m.State == before.State {
		return nil, err
	}
	return m, nil
}

// retryEmbeddings returns the served model with the files of embeddings, if these were unusable and
// now are complete. Otherwise it returns nil.
func (s *modelSource) retryEmbeddings(ctx context.Context) *server.Model {
	if !s.awaitsEmbeddings {
		return nil
	}
	m := *s.served
	if s.readEmbeddings(ctx, &m, s.choice) != nil {
		return nil // addScore has printed a note
	}
	printNotes(s.warn, "the files of --embeddings are complete now, and the server uses them")
	s.awaitsEmbeddings = false
	s.served = &m
	return &m
}

// findNewest returns the directory of the newest checkpoint of the run.
func findNewest(ctx context.Context, stores open.Stores, runURL string) (string, error) {
	run, err := stores.FindRun(ctx, runURL, nil) // loading the checkpoint warns
	if err != nil {
		return "", err
	}
	defer run.Store.Close()
	for _, c := range run.Checkpoints {
		if c.Committed {
			return c.Dir, nil
		}
	}
	return "", open.WithStoreCode(fmt.Errorf("run %s: %w", runURL, checkpoints.ErrNotExist))
}

// loadFirst loads the model that the server begins with.
func (s *modelSource) loadFirst(ctx context.Context) (m *server.Model, _ error) {
	c, err := s.readNewest(ctx)
	if err == nil {
		m, err = s.loadModel(ctx, c)
	}
	if err != nil {
		return nil, s.nameFlag(err)
	}
	return m, nil
}

func (s *modelSource) nameFlag(err error) error {
	return fmt.Errorf("%s%s: %w", s.flag, s.runURL, err)
}

// readNewest reads the checkpoint that the name stands for now, and refuses one of the wrong kind.
func (s *modelSource) readNewest(ctx context.Context) (_ *open.Checkpoint, err error) {
	dir, err := findNewest(ctx, s.opener.Stores, s.runURL)
	if err != nil {
		return nil, err
	}
	stamp := stampRun(ctx, s.opener.Stores, s.runURL)
	c, err := s.opener.Stores.LoadResultWithJob(ctx, s.runURL, s.warn)
	if s.found = (runView{dir: dir}); err != nil || !strings.HasSuffix(c.URL, dir) {
		s.found.stamp = stamp
	}
	if err != nil {
		return nil, err
	}
	if err := s.opener.CheckModel(c); err != nil {
		return nil, err
	}
	if isRanker := c.Job.What.Task == recspec.TaskRank; isRanker && !s.ranker {
		return nil, exitcode.With(exitcode.Input, errors.New("the checkpoint has a ranking model, which cannot find items; want it as --ranker"))
	} else if !isRanker && s.ranker {
		return nil, exitcode.With(exitcode.Input, errors.New("the checkpoint has a model of users and items; want a ranking model (what.task: rank)"))
	}
	return c, nil
}

// loadModel prepares the checkpoint of readNewest for the data set. It notes differences between
// the data sets, unless the model before it was trained on the same.
func (s *modelSource) loadModel(ctx context.Context, c *open.Checkpoint) (*server.Model, error) {
	warn := s.warn
	if s.served != nil && s.served.Job.DataDigest == c.Job.What.DataDigest {
		warn = io.Discard
	}
	f, err := fitToData(ctx, s.opener, c, s.data, warn)
	if err != nil {
		return nil, err
	}
	m := &server.Model{Name: c.URL, Job: c.Job.What, Params: f.params, State: c.State.Digest(), Step: c.State.Step, Trained: f.ranker}
	if c.Job.What.HasProgram() {
		if s.program == nil {
			if s.program, err = openProgram(ctx, s.opener, c, s.data, s.warn); err != nil {
				return nil, err
			}
		}
		m.OpenTowers = open.TowersOfState(s.program, c.State)
	}
	if s.served == nil || m.State != s.served.State {
		if err := s.addScore(ctx, f, m, warn); err != nil {
			return nil, err
		}
		s.served = m
	}
	s.newest = s.found
	return s.served, nil
}

// scoreChoice says with what a model ranks.
type scoreChoice struct {
	towersOnly, isLearned bool
	stored                *scoring.Terms // may be nil
}

func (s *modelSource) chooseScore(ctx context.Context, f *fitted) (scoreChoice, error) {
	if s.towersOnly || s.ranker {
		return scoreChoice{towersOnly: true}, nil
	}
	stored, err := readTerms(ctx, s.opener.Stores, f.Checkpoint)
	if err != nil {
		return scoreChoice{}, err
	}
	m := s.data.Meta()
	isLearned, err := s.score.isLearned(stored.Terms, !m.HasLeaveOneOut(), s.warn)
	return scoreChoice{isLearned: isLearned, stored: stored.Terms}, err
}

// addScore reads the score of a model, or fits it as evaluate does. For a newer model, it uses one
// thread, because the server answers requests at the same time.
func (s *modelSource) addScore(ctx context.Context, f *fitted, m *server.Model, warn io.Writer) error {
	choice, err := s.chooseScore(ctx, f)
	if err != nil {
		return err
	}
	s.usesStoredTerms = !choice.isLearned && choice.stored != nil
	if s.served == nil && s.embeddings == "" && !choice.towersOnly && !s.usesStoredTerms {
		fmt.Fprintln(s.warn, "ringleader: fitting the score, which takes some seconds (--towers-only ranks without it)")
	}
	o, isFirst := evaluation.Options{Data: s.sample, Device: s.device, OpenTowers: m.OpenTowers}, s.served == nil && !s.serving
	if !isFirst {
		o.Threads = 1
	}
	s.choice = choice
	s.embeddingsStamp = ""
	s.awaitsEmbeddings = false
	if err := s.readEmbeddings(ctx, m, choice); err != nil {
		s.awaitsEmbeddings = true
		if err = fmt.Errorf("--embeddings %s: %w", s.embeddings, err); isFirst {
			return open.WithStoreCode(err)
		}
		fmt.Fprintf(s.warn, "ringleader: note: the server computes the items and the score itself: %v; "+
			"to avoid that, run embed before you switch the model or the data set\n", err)
	}
	switch {
	case choice.towersOnly || m.Terms != nil || m.Learned != nil:
	case choice.isLearned:
		m.Learned, err = s.scores.fitScore(ctx, f, o)
	default:
		err = s.chooseTerms(ctx, f, m, o, warn)
	}
	if err == nil && m.Learned != nil {
		printNotes(warn, m.Learned.Notes...)
	}
	return err
}

// readEmbeddings gives a model the items that Embed has written for it, and the chosen score if the
// files have it. It does not read files again that it has found damaged.
func (s *modelSource) readEmbeddings(ctx context.Context, m *server.Model, choice scoreChoice) (err error) {
	if s.embeddings == "" {
		return nil
	}
	store, err := s.opener.Stores.OpenStore(ctx, s.embeddings)
	if err != nil {
		return err
	}
	defer store.Close()
	data := s.data.Meta()
	g, err := serving.FindGeneration(ctx, store, serving.Identity{State: m.State.String(), Job: m.Job.Digest().String(), Data: data.Digest, Retired: data.RetiredKey(), AsOfMS: s.asOfMS})
	if err != nil {
		return err
	}
	stamp := stampFiles(ctx, store, g.Generation)
	if stamp == s.embeddingsStamp {
		return errors.New("the damaged files have not changed")
	}
	defer func() {
		if checkpoints.IsDamage(err) {
			s.embeddingsStamp = stamp
		}
	}()
	items, err := g.ReadItems(ctx, store)
	if err != nil {
		return err
	}
	switch {
	case choice.isLearned && g.Score != nil:
		m.Learned, err = g.ReadScore(ctx, store, &data)
	case choice.isLearned:
		printNotes(s.warn, "the files of --embeddings have no learned score, so the server fits it; run embed again to start sooner")
	case choice.towersOnly || g.Terms == nil:
	case choice.stored != nil && !reflect.DeepEqual(choice.stored, g.Terms):
		printNotes(s.warn, "the files of --embeddings have other terms than the run has stored, so the server uses the stored ones; run embed again")
	default:
		if m.Scoring, err = g.ReadCatalogue(ctx, store, &data); err == nil {
			m.Terms = g.Terms
		}
	}
	if err == nil {
		m.Items = items
	}
	return err
}

// close ends the program that the models have opened.
func (s *modelSource) close() {
	if s.program != nil {
		s.program.Close()
	}
}

func (s *modelSource) chooseTerms(ctx context.Context, f *fitted, m *server.Model, o evaluation.Options, warn io.Writer) (err error) {
	m.Terms, err = f.chooseTerms(ctx, s.opener.Stores, o, warn)
	if err == nil && m.Terms == nil {
		fmt.Fprintln(s.warn, "ringleader: note: the data set has too few held-out users to choose the terms of the score: "+
			"the model's towers score alone"+wantUsersForTerms)
	} else if err == nil && s.known == nil {
		s.known, err = scoring.NewCatalogue(s.sample, s.asOfMS)
	}
	m.Scoring = s.known
	return err
}
