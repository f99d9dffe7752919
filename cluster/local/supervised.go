package local

import (
	"bufio"
	"context"
	"encoding/json"
	"io"
	"os"
	"strconv"
	"strings"
	"sync"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
	"github.com/ringleader-dev/ringleader/worker"
)

// Event is a line of JSON that a supervised process writes on its standard output.
type Event struct {
	// Name is loading, attached, asked, assigned, joined, left, step or storing. A lab process also
	// repeats the name of each order that it has executed.
	Name       string                `json:"event"`
	Generation ringleader.Generation `json:"generation"`
	Rank       ringleader.Rank       `json:"rank"`
	Size       int                   `json:"size"`
	Step       ringleader.Step       `json:"step"`
	Loss       float64               `json:"loss"`
	Users      int64                 `json:"users"`
	Tokens     int64                 `json:"tokens"`
	Seconds    float64               `json:"seconds"`
	Widened    bool                  `json:"widened,omitempty"`
	Uncounted  bool                  `json:"uncounted,omitempty"` // see worker.StepReport

	LearningRate float64 `json:"learning_rate,omitempty"`
	GradientNorm float64 `json:"gradient_norm,omitempty"`
	FirstUse     string  `json:"first_use,omitempty"` // what a GPU is loading
}

// Orders that every supervised process knows.
const (
	orderStop = "stop" // leave the cluster and end
	// Its argument is the quoted directory of a run, which has failed if the parent dies. From then
	// on only the parent stops the process: a scheduler signals all processes at once, and the
	// coordinators must outlive the workers.
	orderWatch = "watch"
)

// Supervised ties this process to the parent process that started it with --supervised. The process
// ends when the parent does, so that no child is left however the parent ended. A worker reports
// its steps to the parent, which writes the losses and the speed of the run.
type Supervised struct {
	ctx           context.Context
	stop          context.CancelFunc
	ignoreSignals func() bool
	mu            sync.Mutex // guards out
	out           io.Writer
	execute       func(order, argument string) (known bool)
}

// Supervise reads the parent's orders from in and writes events to out. The returned context is
// cancelled by the order to stop. execute executes all other orders, and returns false for orders
// that it does not know. A nil execute ignores them.
func Supervise(
	ctx context.Context, in io.Reader, out io.Writer, execute func(order, argument string) bool,
) (*Supervised, context.Context) {
	s := &Supervised{out: out, execute: execute}
	s.ctx, s.stop = context.WithCancel(context.WithoutCancel(ctx))
	s.ignoreSignals = context.AfterFunc(ctx, s.stop)
	go s.readOrders(in)
	return s, s.ctx
}

// Close ends the supervision. The parent's end then has no effect.
func (s *Supervised) Close() { s.stop() }

// readOrders executes orders until in ends. If there was no order to stop, the parent has died, and
// readOrders ends the process.
func (s *Supervised) readOrders(in io.Reader) {
	run := ""
	for lines := bufio.NewScanner(in); lines.Scan(); {
		order, argument, _ := strings.Cut(lines.Text(), " ")
		if order == orderStop {
			s.stop()
		} else if order == orderWatch {
			run, _ = strconv.Unquote(argument) // empty after an error
			s.ignoreSignals()
		} else if s.execute != nil && s.execute(order, argument) {
			s.Report(Event{Name: order})
		}
	}
	if run != "" {
		failOrphan(run)
	}
	if s.ctx.Err() == nil {
		os.Exit(exitcode.Interrupted)
	}
}

// Report writes an event. If the parent does not read any more, the process stops.
func (s *Supervised) Report(e Event) {
	line, err := json.Marshal(e)
	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil {
		_, err = s.out.Write(append(line, '\n'))
	}
	if err != nil {
		s.stop()
	}
}

const eventStoring = "storing"

// Storing implements worker.Config.Storing.
func (s *Supervised) Storing() { s.Report(Event{Name: eventStoring}) }

// Attached implements worker.Observer.
func (s *Supervised) Attached() { s.Report(Event{Name: "attached"}) }

// Asked implements worker.Observer.
func (s *Supervised) Asked(rpcpb.ChangeAction) { s.Report(Event{Name: "asked"}) }

// Assigned implements worker.Observer.
func (s *Supervised) Assigned(m worker.Membership) { s.reportMembership("assigned", m) }

// Left implements worker.Observer.
func (s *Supervised) Left(m worker.Membership) { s.reportMembership("left", m) }

// Joined implements worker.Observer.
func (s *Supervised) Joined(m worker.Membership) { s.reportMembership("joined", m) }

func (s *Supervised) reportMembership(name string, m worker.Membership) {
	s.Report(Event{Name: name, Generation: m.Generation, Rank: m.Rank, Size: m.Size, Step: m.Step})
}

// Completed implements worker.Observer.
func (s *Supervised) Completed(_ context.Context, r worker.StepReport) {
	s.Report(Event{Name: "step", Generation: r.Generation, Rank: r.Rank, Size: r.Size, Step: r.Step,
		Loss: r.Loss, Users: r.Users, Tokens: r.Tokens, Seconds: r.Seconds, Widened: r.Widened, Uncounted: r.Uncounted,
		LearningRate: r.LearningRate, GradientNorm: r.GradientNorm})
}
