package recommend

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/recommender/experiment"
	"github.com/ringleader-dev/ringleader/recommender/ranker/live"
	"github.com/ringleader-dev/ringleader/recommender/serving/server"
)

// NoRanker is the run of an arm without a ranker.
const NoRanker = "none"

// armSet has the arms of a server, from its flags or from the file of --arms. A single arm is no
// experiment.
type armSet struct {
	Experiment string `yaml:"experiment"`
	Arms       []arm  `yaml:"arms"`

	file   string   // empty: the flags
	shares []string // NAME=PERCENT
}

// arm is a whole policy.
type arm struct {
	Name    string  `yaml:"name"`
	Share   string  `yaml:"share"`
	Ranker  string  `yaml:"ranker"` // a run; empty: none
	RankBy  string  `yaml:"rank_by"`
	Explore float64 `yaml:"explore"`
}

// readArms returns the arms that the flags name now.
func (o *ServeOptions) readArms() (armSet, error) {
	if o.ArmsFile == "" {
		set, err := o.readArmFlags()
		return set, exitcode.With(exitcode.Usage, err)
	}
	if o.Ranker+o.RankBy+o.Experiment != "" || len(o.Arms)+len(o.ArmShares) > 0 || o.Explore != 0 {
		return armSet{}, exitcode.With(exitcode.Usage,
			errors.New("--arms: want it without --ranker, --rank-by, --explore, --experiment, --arm and --arm-share, because the file says all that"))
	}
	set, err := readArmsFile(o.ArmsFile)
	if err != nil {
		return set, exitcode.With(exitcode.Input, fmt.Errorf("--arms %s: %w", o.ArmsFile, err))
	}
	return set, nil
}

func (o *ServeOptions) readArmFlags() (armSet, error) {
	set := armSet{Experiment: o.Experiment, shares: o.ArmShares}
	switch {
	case o.Experiment == "" && len(o.Arms)+len(o.ArmShares) > 0:
		return set, errors.New("--arm, --arm-share: want them with --experiment NAME, from which each user's arm is drawn")
	case o.Experiment == "":
		set.Arms = []arm{{Ranker: o.Ranker, RankBy: o.RankBy, Explore: o.Explore}}
	case o.Ranker != "":
		return set, fmt.Errorf("--ranker %s: want none with --experiment; give each ranker as --arm NAME=RUN", o.Ranker)
	}
	for _, text := range o.Arms {
		name, run, _ := strings.Cut(text, "=")
		if run == "" {
			return set, fmt.Errorf("--arm %s: want NAME=RUN, or NAME=%s for an arm without a ranker", text, NoRanker)
		} else if run == NoRanker {
			run = ""
		}
		set.Arms = append(set.Arms, arm{Name: name, Ranker: run, RankBy: o.RankBy, Explore: o.Explore})
	}
	if _, err := set.makeDesign(); err != nil {
		return set, fmt.Errorf("--experiment, --arm, --arm-share: %w", err)
	}
	if !set.hasRanker() && o.RankBy != "" {
		return set, fmt.Errorf("--rank-by %s: want none without --ranker", o.RankBy)
	}
	return set, checkExplore("--explore", o.Explore)
}

func checkExplore(field string, share float64) error {
	if !(share >= 0 && share <= 1) {
		return fmt.Errorf("%s %g: want a share from 0 to 1, such as 0.05", field, share)
	}
	return nil
}

func readArmsFile(path string) (armSet, error) {
	set := armSet{file: path}
	text, err := os.ReadFile(path)
	if err != nil {
		return set, err
	}
	decoder := yaml.NewDecoder(bytes.NewReader(text))
	decoder.KnownFields(true)
	if err := decoder.Decode(&set); err != nil && !errors.Is(err, io.EOF) {
		return set, err
	}
	if len(set.Arms) == 0 {
		return set, errors.New("arms is missing: want a list with at least one arm")
	}
	for i := range set.Arms {
		a := &set.Arms[i]
		if err := a.checkFields(filepath.Dir(path)); err != nil {
			return set, fmt.Errorf("arms[%d].%w", i, err)
		}
		if a.Share != "" {
			set.shares = append(set.shares, a.Name+"="+a.Share)
		}
	}
	if len(set.Arms) == 1 {
		// A file that has lost its other arms must not give a trial to all users.
		if share := strings.TrimSuffix(set.Arms[0].Share, "%"); share != "" && share != "100" {
			return set, fmt.Errorf("arms[0].share %s: want 100 or none, because it is the only arm", share)
		}
		set.Experiment = ""
	} else if set.Experiment == "" {
		return set, errors.New("experiment is missing: want a name, from which each user's arm is drawn")
	}
	_, err = set.makeDesign()
	return set, err
}

// checkFields checks an arm of a file, and makes its ranker's path start from the file's folder.
func (a *arm) checkFields(dir string) error {
	switch {
	case a.Ranker == "":
		return fmt.Errorf("ranker is missing: want a run, or %s", NoRanker)
	case a.Ranker == NoRanker && a.RankBy != "":
		return fmt.Errorf("rank_by %s: want none without a ranker", a.RankBy)
	case a.Ranker == NoRanker:
		a.Ranker = ""
	default:
		a.Ranker = resolveFrom(dir, a.Ranker)
	}
	return checkExplore("explore", a.Explore)
}

// makeDesign returns nil without an experiment.
func (s *armSet) makeDesign() (*experiment.Design, error) {
	if s.Experiment == "" {
		return nil, nil
	}
	var names, policies []string
	for _, a := range s.Arms {
		names = append(names, a.Name)
		policies = append(policies, a.Name+": "+a.describePolicy())
	}
	design, err := experiment.NewDesign(s.Experiment, names, s.shares)
	if err != nil {
		return nil, err
	}
	design.Policies = strings.Join(policies, "; ")
	return design, nil
}

// describePolicy does not name the ranker, which may be retrained during an experiment.
func (a *arm) describePolicy() string {
	text := "no ranker"
	if a.Ranker != "" {
		text = "ranked by " + cmp.Or(a.RankBy, "the first label")
	}
	if a.Explore > 0 {
		text += fmt.Sprintf(", explore %g", a.Explore)
	}
	return text
}

// makePolicies needs a data set with ranking requests if any arm has a ranker.
func (s *armSet) makePolicies(data *dataset.Dataset) (_ []server.Policy, err error) {
	policies := make([]server.Policy, len(s.Arms))
	for i, a := range s.Arms {
		if policies[i].Explore = a.Explore; a.Ranker == "" {
			continue
		}
		policies[i].RankBy, err = live.ParseRankBy(a.RankBy, data.Meta().Ranking.Labels)
		if err != nil && s.file != "" {
			return nil, exitcode.With(exitcode.Input, fmt.Errorf("--arms %s: arms[%d].rank_by %s: %w", s.file, i, a.RankBy, err))
		} else if err != nil {
			return nil, exitcode.With(exitcode.Usage, fmt.Errorf("--rank-by %s: %w", a.RankBy, err))
		}
	}
	return policies, nil
}

func (s *armSet) hasRanker() bool {
	return slices.ContainsFunc(s.Arms, func(a arm) bool { return a.Ranker != "" })
}

// nameRankerFlag returns the beginning of the flag or the field that names an arm's ranker.
func (s *armSet) nameRankerFlag(arm int) string {
	switch {
	case s.file != "":
		return fmt.Sprintf("--arms %s: arms[%d].ranker ", s.file, arm)
	case s.Experiment == "":
		return "--ranker "
	}
	return "--arm " + s.Arms[arm].Name + "="
}
