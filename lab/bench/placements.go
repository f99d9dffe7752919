package bench

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"text/tabwriter"
	"time"

	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/app/recommend"
	"github.com/ringleader-dev/ringleader/dataset"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/recommender/model"
	"github.com/ringleader-dev/ringleader/recommender/serving/server"
	"github.com/ringleader-dev/ringleader/worker/device/devices"
)

// PlacementOptions are the flags of ringleader bench placements.
type PlacementOptions struct {
	Opener     open.Opener
	Checkpoint string
	Data       string
	Device     string // cpu: only row a is measured
	Actions    []int  // of a user, by request
	Candidates []int  // by request
	Rate       int    // requests a second
	Time       time.Duration
	// Ranker is the run of a ranker, whose placements are compared. Checkpoint may then be empty.
	Ranker string
	// CountOnly leaves the rows b to e of a ranker untimed, for a GPU that is emulated or busy.
	CountOnly bool
}

// PlacementReport has the answers of a server by the part of the network that its CPU computes.
type PlacementReport struct {
	Rows []PlacementRow `json:"rows"`
}

// PlacementRow is one measurement.
type PlacementRow struct {
	Row        string `json:"row"`       // of table 1 of the paper, a to e; or base
	Placement  string `json:"placement"` // cpu, or a model.Placement
	Actions    int    `json:"actions"`
	Candidates int    `json:"candidates"`
	Load       *Load  `json:"load"` // null: not measured

	// Only the rows of a ranker have the remaining fields. Increase is the share by which the
	// median time exceeds that of the row base, a ranker without a tower on the CPU.
	Increase *float64 `json:"increase,omitempty"`
	// Difference is the largest difference of a probability from that of row a, in one request.
	Difference *float64 `json:"difference,omitempty"`
	// Launches and Copies count the kernels and the copies to the GPU of one request.
	Launches int `json:"launches,omitempty"`
	Copies   int `json:"copies,omitempty"`

	answer *server.Response // to the first request
}

// Print writes the report as a table.
func (r *PlacementReport) Print(to io.Writer) error {
	if len(r.Rows) > 0 && r.Rows[0].Row == baselineRow {
		return r.printRankerRows(to)
	}
	t := tabwriter.NewWriter(to, 0, 0, 2, ' ', 0)
	fmt.Fprintln(t, "row\tplacement\tactions\tcandidates\tanswers/s\tp50 ms\tp90 ms\tp99 ms")
	missing := false
	for _, row := range r.Rows {
		if l := row.Load; l != nil {
			fmt.Fprintf(t, "%s\t%s\t%d\t%d\t%.0f\t%.1f\t%.1f\t%.1f\n",
				row.Row, row.Placement, row.Actions, row.Candidates, l.PerS, l.P50, l.P90, l.P99)
		} else {
			missing = true
		}
	}
	if missing {
		fmt.Fprintln(t, "The rows b to e need a GPU (--device cuda:N).")
	}
	return t.Flush()
}

func (r *PlacementReport) printRankerRows(to io.Writer) error {
	t := tabwriter.NewWriter(to, 0, 0, 2, ' ', 0)
	fmt.Fprintln(t, "row\tplacement\tactions\tcandidates\tp50 ms\tp99 ms\tincrease\tlaunches\tcopies\tdifference")
	missing := false
	for _, row := range r.Rows {
		if row.Load == nil && row.Launches == 0 {
			missing = true
			continue
		}
		times, increase, counts, difference := "-\t-", "-", "-\t-", "-"
		if row.Load != nil {
			times = fmt.Sprintf("%.1f\t%.1f", row.Load.P50, row.Load.P99)
		}
		if row.Increase != nil {
			increase = fmt.Sprintf("%+.0f %%", 100**row.Increase)
		}
		if row.Launches > 0 {
			counts = fmt.Sprintf("%d\t%d", row.Launches, row.Copies)
			difference = fmt.Sprintf("%.0e", *row.Difference)
		}
		fmt.Fprintf(t, "%s\t%s\t%d\t%d\t%s\t%s\t%s\t%s\n",
			row.Row, row.Placement, row.Actions, row.Candidates, times, increase, counts, difference)
	}
	fmt.Fprintln(t, "The row base is the same ranker without a tower.")
	if missing {
		fmt.Fprintln(t, "The rows b to e need a GPU (--device cuda:N).")
	}
	return t.Flush()
}

// placementClients is the largest number of requests at the same time.
const placementClients = 64

// MeasurePlacements starts a server for each row of table 1 of the paper, and sends all of them the
// same requests.
func MeasurePlacements(ctx context.Context, o PlacementOptions) (*PlacementReport, error) {
	if o.Rate < 1 || o.Time <= 0 {
		return nil, exitcode.With(exitcode.Usage,
			fmt.Errorf("--rate %d, --time %v: allowed: at least 1, and a positive time", o.Rate, o.Time))
	}
	if o.Ranker == "" && o.Checkpoint == "" {
		return nil, exitcode.With(exitcode.Usage, errors.New("RUN is missing; want it, or --ranker"))
	}
	if o.CountOnly && (o.Ranker == "" || o.Device == "cpu") {
		return nil, exitcode.With(exitcode.Usage, errors.New("--count-only: want --ranker, and a GPU as --device"))
	}
	r := &PlacementReport{}
	var bodies [][][]byte
	for _, actions := range o.Actions {
		for _, candidates := range o.Candidates {
			list, err := o.writeRequests(ctx, actions, candidates)
			if err != nil {
				return nil, err
			}
			bodies = append(bodies, list)
			r.Rows = append(r.Rows, PlacementRow{Row: "a", Placement: "cpu", Actions: actions, Candidates: candidates})
		}
	}
	sizes := slices.Clone(r.Rows)
	if err := o.measureRows(ctx, r.Rows, bodies, "cpu", model.PlaceDevice); err != nil {
		return nil, err
	}
	for i, p := range model.Placements {
		rows := slices.Clone(sizes)
		for j := range rows {
			rows[j].Row, rows[j].Placement = string(rune('b'+i)), string(p)
		}
		if o.Device != "cpu" {
			if err := o.measureRows(ctx, rows, bodies, o.Device, p); err != nil {
				return nil, err
			}
		}
		r.Rows = append(r.Rows, rows...)
	}
	if o.Ranker != "" {
		if err := o.completeRankerRows(ctx, r, bodies); err != nil {
			return nil, err
		}
	}
	return r, nil
}

// writeRequests returns the body of a request for each user that has enough actions.
func (o *PlacementOptions) writeRequests(ctx context.Context, actions, candidates int) (bodies [][]byte, err error) {
	data, closeData, err := o.Opener.OpenAllData(ctx, o.Data)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, closeData()) }()
	m := data.Meta()
	if err := checkCandidates(candidates, &m); err != nil {
		return nil, err
	}
	longest := 0
	for u := range data.Users() {
		q := data.User(u)
		longest = max(longest, len(q.Item))
		if len(q.Item) < actions || actions < 1 {
			continue
		}
		r := server.Request{Candidates: listItems(data, u, candidates)}
		if o.Ranker != "" && m.Ranking != nil {
			r.Surface = m.Ranking.Surfaces[0]
		}
		for i := len(q.Item) - actions; i < len(q.Item); i++ {
			r.Actions = append(r.Actions, describeAction(data, &m, &q, i))
		}
		body, err := json.Marshal(&r)
		if err != nil {
			return nil, err
		}
		bodies = append(bodies, body)
	}
	if len(bodies) == 0 {
		return nil, exitcode.With(exitcode.Usage,
			fmt.Errorf("--actions %d: allowed: 1 to %d, the actions of the user with the most", actions, longest))
	}
	return bodies, nil
}

// describeAction returns action i of a user as a request has it.
func describeAction(data *dataset.Dataset, m *dataset.Meta, q *dataset.Sequence, i int) server.Action {
	id, _, _ := data.Item(int(q.Item[i]))
	a := server.Action{Item: id, TimeMS: q.TimeMS[i], Action: m.Types[q.Action[i]]}
	if q.Surface != nil {
		a.Surface = m.Surfaces[q.Surface[i]]
	}
	if q.Duration != nil {
		a.Duration = q.Duration[i]
	}
	return a
}

// measureRows starts a server with a device and a placement, and measures its answers to the
// requests of each row.
func (o *PlacementOptions) measureRows(
	ctx context.Context, rows []PlacementRow, bodies [][][]byte, device string, p model.Placement,
) (err error) {
	ctx, stop := context.WithCancel(ctx)
	s := recommend.ServeOptions{
		Checkpoint: o.Checkpoint, Ranker: o.Ranker, Data: o.Data, AsOf: "end", TowersOnly: true, Listen: "127.0.0.1:0",
		Queue: placementClients, Deadline: time.Minute,
		Device: devices.DeviceOptions{Name: device}, Placement: string(p),
	}
	ready, ended := make(chan string, 1), make(chan error, 1)
	go func() {
		ended <- recommend.Serve(ctx, o.Opener, s, slog.New(slog.DiscardHandler), func(url string) { ready <- url },
			io.Discard)
	}()
	select {
	case err := <-ended:
		stop()
		return err
	case url := <-ready:
		defer func() { stop(); err = errors.Join(err, <-ended) }()
		for i := range rows {
			if o.Ranker != "" {
				if rows[i].answer, err = fetchAnswer(ctx, url, bodies[i][0]); err != nil {
					return err
				}
			}
			if o.CountOnly && device != "cpu" {
				continue
			}
			if rows[i].Load, err = sendLoad(ctx, url, bodies[i], o.Rate, placementClients, o.Time); err != nil {
				return err
			}
		}
		return nil
	}
}
