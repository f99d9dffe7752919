package recommend

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/dataset/served"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/loopback"
	"github.com/ringleader-dev/ringleader/internal/weblisten"
	"github.com/ringleader-dev/ringleader/recommender/model"
	"github.com/ringleader-dev/ringleader/recommender/serving/server"
	"github.com/ringleader-dev/ringleader/worker/device"
	"github.com/ringleader-dev/ringleader/worker/device/devices"
)

// ServeOptions are the flags of ringleader serve.
type ServeOptions struct {
	Checkpoint string // of the model that finds items, or its run; empty: requests name the items
	Data       string
	Ranker     string // checkpoint of a ranking model, or its run; empty: none
	RankBy     string // see live.ParseRankBy; empty: the first label
	AsOf       string // end, cut, or a time
	TowersOnly bool   // no terms for repeats, related items and trends
	Index      bool   // search approximately
	Embeddings string // what Embed has written for the model; empty: the server computes it
	Listen     string // HOST:PORT
	Password   string // file with the password; empty: none
	Cert, Key  string // files of TLS; empty: plain HTTP
	Queue      int
	Deadline   time.Duration
	Drain      time.Duration // in which the server still answers new requests after SIGTERM
	Reload     time.Duration // between two looks for other data and checkpoints; 0: never
	Device     devices.DeviceOptions
	Placement  string // part of the network that runs on the CPU beside a GPU, see model.Placement
	Score      Score
	// BlockedItems is a file with the ids of items that no list may have; empty: none.
	BlockedItems string
	BlockedUsers string // such a file with users, who count as erased
	// Clock tells the ranker the time of a request. Empty means auto, which is the data's clock
	// unless AsOf is end.
	Clock server.Clock
	// Actions is the URL of a Redis for recent actions, and ActionsPassword a file with its
	// password. Empty: they take up to ActionsMiB of memory, for which 0 means the default.
	Actions, ActionsPassword string
	ActionsMiB               int

	// Served is the place of the served log; empty: none.
	Served string
	// Experiment is the name of an experiment, whose Arms take the place of Ranker. Each arm is
	// NAME=RUN, and each of ArmShares NAME=PERCENT.
	Experiment      string
	Arms, ArmShares []string
	Explore         float64 // the share of the places that go to the least-shown items
	// ArmsFile has the experiment, the arms and their policies, in place of those flags.
	ArmsFile string

	url string // of the server
}

// Serve answers requests for recommendations until ctx ends. ready is called with the URL of the
// server when the model is loaded.
func Serve(ctx context.Context, opener open.Opener, o ServeOptions, log *slog.Logger, ready func(url string), warn io.Writer) (err error) {
	if err := o.Score.check(); err != nil {
		return err
	}
	arms, err := o.readArms()
	if err != nil {
		return err
	}
	if o.Checkpoint == "" && !arms.hasRanker() && o.Served == "" {
		return exitcode.With(exitcode.Usage,
			errors.New("--checkpoint, --ranker: want a model that finds items, a ranking model that sorts them, or both; or --served, to log candidates in their order"))
	}
	l, password, err := openServer(&o, log)
	if err != nil {
		return err
	}
	defer l.Close() // closed by server.Serve, unless an error comes first
	actionsPassword, err := o.checkActions()
	if err != nil {
		return err
	}
	return o.useModels(ctx, opener, warn, func(e *editions, options server.Options) error {
		options.Password = password
		options.Log = log
		options.ActionsPassword = actionsPassword
		if o.Reload > 0 {
			options.NextEdition = e.loadNext
			options.NextModel = func(ctx context.Context) (*server.Model, error) { return e.current.model.loadNext(ctx) }
			options.NextRanker = func(ctx context.Context, arm int) (*server.Model, error) { return e.current.rankers[arm].loadNext(ctx) }
		}
		// The lanes compute in C. A call of C occupies a processor of Go's scheduler for
		// milliseconds, so the handlers of requests need processors of their own.
		runtime.GOMAXPROCS(runtime.GOMAXPROCS(0) + options.Device.Lanes())
		return useServed(ctx, opener.Stores, o.Served, e.current, log, func(w *served.Writer) error {
			options.Served = w
			return server.Serve(ctx, l, options, func() { ready(o.url) })
		})
	})
}

// maxActionsMiB is the largest value of ServeOptions.ActionsMiB.
const maxActionsMiB = 1 << 20

// checkActions checks the flags for recent actions, and reads the password.
func (o *ServeOptions) checkActions() (password string, _ error) {
	if o.ActionsMiB < 0 || o.ActionsMiB > maxActionsMiB {
		return "", exitcode.With(exitcode.Usage, fmt.Errorf("--actions-mib %d: want 1 to %d", o.ActionsMiB, maxActionsMiB))
	}
	if o.Actions != "" {
		if err := server.CheckActionsURL(o.Actions); err != nil {
			return "", exitcode.With(exitcode.Usage, fmt.Errorf("--actions: %w", err))
		}
	}
	if o.ActionsPassword == "" {
		return "", nil
	}
	if o.Actions == "" {
		return "", exitcode.With(exitcode.Usage, errors.New("--actions-password-file: want it only with --actions"))
	}
	text, err := os.ReadFile(o.ActionsPassword)
	if err != nil {
		return "", exitcode.With(exitcode.Input, fmt.Errorf("--actions-password-file: %w", err))
	}
	return strings.TrimRight(string(text), "\r\n"), nil
}

// checkLists checks the flags that shape the lists, before the slow work begins.
func (o *ServeOptions) checkLists() error {
	if !slices.Contains([]server.Clock{"", server.AutoClock, server.WallClock, server.DataClock}, o.Clock) {
		return exitcode.With(exitcode.Usage, fmt.Errorf("--clock %s: want auto, wall or data", o.Clock))
	}
	for _, file := range []struct{ flag, path string }{{"blocked-items", o.BlockedItems}, {"blocked-users", o.BlockedUsers}} {
		if _, err := os.Stat(file.path); file.path != "" && err != nil {
			return exitcode.With(exitcode.Input, fmt.Errorf("--%s: %w; expected a file with one id on each line, which may be empty", file.flag, err))
		}
	}
	return nil
}

// chooseClock stops the automatic clock at a time that --as-of names.
func (o *ServeOptions) chooseClock() server.Clock {
	clock := cmp.Or(o.Clock, server.AutoClock)
	if clock == server.AutoClock && o.AsOf != asOfEnd {
		return server.DataClock
	}
	return clock
}

// useModels opens the devices, the data set and the models for the time of a call. The options lack
// the log and the passwords.
func (o *ServeOptions) useModels(ctx context.Context, opener open.Opener, warn io.Writer, use func(*editions, server.Options) error) (err error) {
	if err := o.checkLists(); err != nil {
		return err
	}
	dev, err := devices.OpenDevice(o.Device)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, dev.Close()) }()
	printAdvice(warn, dev)
	host, placement, err := o.openHost(dev)
	if err != nil {
		return err
	}
	if host != nil {
		defer func() { err = errors.Join(err, host.Close()) }()
	}
	e := &editions{opener: opener, options: o, device: dev, warn: warn}
	if err := e.openFirst(ctx); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, e.current.close()) }()
	first := e.current
	options := server.Options{
		Data: first.Data, Stored: first.Stored, AsOfMS: first.AsOfMS, Model: first.Model, Rankers: first.Rankers,
		Experiment: first.Experiment, Policies: first.Policies, Clock: o.chooseClock(),
		Device: dev, Host: host, Placement: placement, ReloadEvery: o.Reload, Index: o.Index,
		Queue: o.Queue, Deadline: o.Deadline, Drain: o.Drain, BlockedItems: o.BlockedItems, BlockedUsers: o.BlockedUsers,
		Actions: o.Actions, ActionsMiB: o.ActionsMiB,
	}
	return use(e, options)
}

// printAdvice prints a note if a device lacks something for its full speed.
func printAdvice(warn io.Writer, dev device.Device) {
	device.WatchAdvice(dev, func(advice string) { fmt.Fprintln(warn, "note:", advice) })
}

// openHost opens the CPU if it computes a part of the network beside a GPU.
func (o *ServeOptions) openHost(dev device.Device) (device.Device, model.Placement, error) {
	p, err := model.ParsePlacement(o.Placement)
	if err != nil {
		return nil, "", exitcode.With(exitcode.Usage, fmt.Errorf("--placement: %w", err))
	}
	if p == model.PlaceDevice {
		return nil, p, nil
	}
	if o.Device.Name == "cpu" {
		return nil, "", exitcode.With(exitcode.Usage, fmt.Errorf("--placement %s: allowed with a GPU; --device is cpu", p))
	}
	host, err := devices.OpenDevice(devices.DeviceOptions{Name: "cpu", Lanes: dev.Lanes()})
	return host, p, err
}

// openServer checks the flags of the server and opens its port. Other machines can reach the server
// only with TLS and a password.
func openServer(o *ServeOptions, log *slog.Logger) (l net.Listener, password string, err error) {
	usage := func(format string, args ...any) error {
		return exitcode.With(exitcode.Usage, fmt.Errorf(format, args...))
	}
	if _, _, err := net.SplitHostPort(o.Listen); err != nil {
		return nil, "", usage("--listen %s: %w; want HOST:PORT", o.Listen, err)
	}
	if o.Queue < 1 || o.Queue > server.MaxQueue {
		return nil, "", usage("--queue %d: want 1 to %d", o.Queue, server.MaxQueue)
	}
	if o.Deadline <= 0 || o.Reload < 0 || o.Drain < 0 {
		return nil, "", usage("--deadline %v, --reload %v, --drain %v: want a positive time, and no negative times", o.Deadline, o.Reload, o.Drain)
	}
	if o.Checkpoint == "" && o.Embeddings != "" {
		return nil, "", usage("--embeddings %s: want the run of their model too", o.Embeddings)
	}
	if (o.Cert == "") != (o.Key == "") {
		return nil, "", usage("--tls-cert %q, --tls-key %q: want both or none", o.Cert, o.Key)
	}
	if !loopback.IsHost(o.Listen) && (o.Cert == "" || o.Password == "") {
		return nil, "", usage("--listen %s: other machines could read what users did; want a loopback address, or --tls-cert, --tls-key and --password-file", o.Listen)
	}
	if password, err = weblisten.ReadPassword("--password-file", o.Password); err != nil {
		return nil, "", err
	}
	l, o.url, err = weblisten.Listen("--listen", o.Listen, &weblisten.TLS{Cert: o.Cert, Key: o.Key, Log: log})
	return l, password, err
}
