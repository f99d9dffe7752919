package recommend

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/internal/daemonlog"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/progress"
	"github.com/ringleader-dev/ringleader/internal/scratch"
	"github.com/ringleader-dev/ringleader/recommender/model"
	"github.com/ringleader-dev/ringleader/recommender/serving"
	"github.com/ringleader-dev/ringleader/recommender/serving/server"
)

// RecommendOptions are the flags of ringleader recommend.
type RecommendOptions struct {
	// Models has the flags that serve has too. Those about the network, reloading and recent
	// actions have no effect.
	Models    ServeOptions
	Request   server.Request // of each user
	Out       string
	PartUsers int    // of a file
	Part      string // I/N; empty: all users
}

func (o *RecommendOptions) checkOptions() error {
	if o.Models.Checkpoint == "" {
		return errors.New("no run: want a model that finds items, since a ranker only sorts them")
	}
	if o.Request.Count < 1 || o.Request.Count > server.MaxCount {
		return fmt.Errorf("--count %d: want 1 to %d", o.Request.Count, server.MaxCount)
	}
	if o.PartUsers < 1 {
		return fmt.Errorf("--part-users %d: want at least 1", o.PartUsers)
	}
	return nil
}

// Recommend writes the list that a server would give each user. Notes go to warn, and progress to
// show.
func Recommend(ctx context.Context, opener open.Opener, o RecommendOptions, warn io.Writer, show *progress.Display) (report *serving.ListReport, err error) {
	share, shares, err := parsePart(o.Part)
	_, armsErr := o.Models.readArms()
	if err := cmp.Or(err, o.checkOptions(), armsErr); err != nil {
		return nil, exitcode.With(exitcode.Usage, err)
	}
	lists := serving.ListOptions{PartUsers: o.PartUsers, Share: share, Shares: shares}
	if lists.Out, err = opener.Stores.OpenStore(ctx, o.Out); err != nil {
		return nil, err
	}
	defer lists.Out.Close()
	spools, err := scratch.CreateTemp("ringleader-recommend-")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, spools.Remove()) }()
	lists.Scratch = spools.Path
	o.Models.Placement = cmp.Or(o.Models.Placement, string(model.PlaceDevice))
	err = o.Models.useModels(ctx, opener, warn, func(e *editions, options server.Options) (err error) {
		options.Log = daemonlog.New(warn)
		lister, err := server.OpenLister(ctx, options, o.Request)
		if err != nil {
			return nameRequestFlag(err)
		}
		defer func() { err = errors.Join(err, lister.Close()) }()
		lists.Settings = o.listSettings(e.current, &options, lister)
		e.current.data.passModesTo(lists.Out)
		lists.Progress = showEmbedded(show)
		report, err = writeLists(ctx, lister, lists)
		return err
	})
	return report, err
}

// nameRequestFlag adds the flag to an error that begins with a field of the request.
func nameRequestFlag(err error) error {
	field, _, _ := strings.Cut(err.Error(), " ")
	field, _, _ = strings.Cut(field, ".")
	if !slices.Contains([]string{"surface", "skip_actions", "limit"}, field) {
		return err
	}
	return fmt.Errorf("--%s: %w", strings.ReplaceAll(field, "_", "-"), err)
}

func writeLists(ctx context.Context, lister *server.Lister, o serving.ListOptions) (*serving.ListReport, error) {
	o.Users = lister.Users()
	o.NowMS = time.Now().UnixMilli()
	var defaults []string
	o.Make = func(ctx context.Context, first, end int, nowMS int64, write func([]serving.ListRow) error) error {
		return lister.List(ctx, first, end, nowMS, func(user string, r *server.Response) error {
			for _, name := range r.DefaultFeatures {
				if !slices.Contains(defaults, name) {
					defaults = append(defaults, name)
				}
			}
			rows := make([]serving.ListRow, len(r.Items))
			for i, item := range r.Items {
				rows[i] = serving.ListRow{User: user, Rank: int32(i + 1), Item: item.Item, Score: item.Score}
			}
			return write(rows)
		})
	}
	report, err := serving.WriteLists(ctx, o)
	if errors.Is(err, serving.ErrOtherLists) {
		return nil, exitcode.With(exitcode.Input, fmt.Errorf("--out %w", err))
	} else if err != nil {
		return nil, open.WithStoreCode(fmt.Errorf("write the lists: %w", err))
	}
	report.DefaultFeatures = defaults
	return report, nil
}

// listSettings returns all that the lists depend on.
func (o *RecommendOptions) listSettings(e *edition, options *server.Options, lister *server.Lister) map[string]string {
	fingerprint := func(values ...string) string {
		return fmt.Sprintf("%.8x", sha256.Sum256([]byte(strings.Join(values, "\n"))))
	}
	items, users := lister.Blocked()
	score := "towers only"
	if m := e.Model; m.Learned != nil {
		score = "learned"
	} else if m.Terms != nil {
		terms, _ := json.Marshal(m.Terms) // finite numbers always have JSON
		score = "terms " + string(terms)
	}
	settings := map[string]string{
		"model":         e.Model.State.String(),
		"data":          e.digest,
		"data records":  fingerprint(e.listing),
		"as-of":         time.UnixMilli(e.AsOfMS).UTC().Format(time.RFC3339Nano),
		"score":         score,
		"index":         fmt.Sprint(options.Index),
		"count":         fmt.Sprint(o.Request.Count),
		"skip-seen":     fmt.Sprint(o.Request.SkipSeen),
		"skip-actions":  strings.Join(o.Request.SkipActions, ","),
		"blocked-items": fingerprint(items...),
		"blocked-users": fingerprint(users...),
	}
	if limit := o.Request.Limit; limit != nil {
		settings["limit"] = fmt.Sprintf("%s=%d", limit.Category, limit.Items)
	}
	if key := e.Data.HiddenKey(); key != "" {
		settings["erased users"] = key
	}
	if ranker := e.Rankers[0]; ranker != nil {
		settings["ranker"] = ranker.State.String()
		settings["rank-by"] = options.Policies[0].RankBy.String()
		settings["surface"] = o.Request.Surface
		settings["clock"] = string(lister.Clock())
	}
	// A caller in Go may set further fields.
	request, _ := json.Marshal(o.Request) // the lister has parsed its features
	settings["whole request"] = fingerprint(string(request))
	return settings
}
