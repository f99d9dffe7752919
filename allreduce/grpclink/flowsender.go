package grpclink

import (
	"context"
	"fmt"
	"io"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ringleader-dev/ringleader/allreduce"
)

const (
	// calmFrames is the number of large frames without a backlog after which a link sends whole
	// frames again. If the backlog then returns, only the pieces had removed it, and the link waits
	// longer the next time.
	calmFrames      = 16
	longestPatience = 4096
	// idleCutDelay is how long the sending end waits for the peer's reason after an idle flow has
	// ended. No frame is late yet, so a slow stream gets more time than linger.
	idleCutDelay = 3 * linger
)

// flowSender sends the frames of a link, whole on the first flow or in pieces on several. It opens
// further flows when it first wants them, so a link with only small frames has one connection.
type flowSender struct {
	// openFlow opens flow 1, 2 and so on. If it is nil, frames stay whole.
	openFlow func(ctx context.Context, flow int) (*bulkSender, error)
	wanted   chan struct{} // signals that further flows would be used
	cutBytes atomic.Int64  // sent in pieces

	mu     sync.Mutex
	flows  []*bulkSender // only grows
	closed bool

	// The goroutine that sends owns the other fields.
	shares    shares
	backlogs  backlogs
	measured  time.Time // when the shares were last adapted
	calm      int       // large frames since the first flow had a backlog
	patience  int       // the value of calm from which on the network needs no pieces
	cutFrames uint32    // frames sent in pieces
	// unfinished is the number of pieces of an interrupted frame. Each of these flows sends its
	// rest with its next piece.
	unfinished int
}

func newFlowSender(first *bulkSender) *flowSender {
	return &flowSender{flows: []*bulkSender{first}, wanted: make(chan struct{}, 1), calm: calmFrames, patience: calmFrames, shares: newShares()}
}

func (s *flowSender) openFlows() []*bulkSender {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.flows
}

// send is like bulkSender.send. Each piece is sealed and written by a goroutine of its own.
func (s *flowSender) send(ctx context.Context, f *allreduce.Frame) error {
	flows := s.openFlows()
	count := max(s.countPieces(flows, f.Payload.Len()), s.unfinished)
	if count < 2 {
		s.shares.recordFrame(f.Payload.Len(), 1)
		return flows[0].send(ctx, f)
	}
	payload := joinBuffers(f.Payload)
	first := piece{count: count, frameBytes: len(payload), frame: s.cutFrames}
	s.cutFrames++
	s.adaptShares(flows)
	parts := s.shares.cut(payload, count)
	var omitted atomic.Int64
	pieces, ctx := errgroup.WithContext(ctx)
	for i, flow := range flows[:count] {
		pieces.Go(func() error {
			part := allreduce.Frame{Tag: f.Tag, Payload: allreduce.Payload{parts[i]}, Narrow: f.Narrow}
			err := flow.sendPiece(ctx, &part, first.sibling(i))
			omitted.Add(int64(part.Omitted))
			return err
		})
	}
	err := pieces.Wait()
	f.Omitted = int(omitted.Load())
	s.cutBytes.Add(int64(len(payload) - f.Omitted))
	if s.unfinished = 0; err != nil {
		s.unfinished = count
	}
	return err
}

// adaptShares measures the flows now and then, and adapts shares and bursts to them.
func (s *flowSender) adaptShares(flows []*bulkSender) {
	if time.Since(s.measured) < sharePeriod/4 {
		return
	}
	s.measured = time.Now()
	busy, bytes := make([]time.Duration, len(flows)), 0.0
	for i, flow := range flows {
		load := MeasureConn(flow.raw)
		busy[i], bytes = load.Busy, bytes+float64(load.Bytes)
	}
	s.shares.adapt(busy)
	for _, flow := range flows {
		flow.bursts = bytes < slowLink*busy[0].Seconds()
	}
}

// countPieces returns into how many pieces a payload should be cut. Pieces cost CPU time, so small
// ones are used only if the network is slower than this sender, and large ones also if there is a
// core for each.
func (s *flowSender) countPieces(flows []*bulkSender, bytes int) int {
	if s.openFlow == nil || bytes < 2*minPiece {
		return 1
	}
	s.calm++
	networkIsSlow := s.backlogs.probeSocket(flows[0].raw)
	if networkIsSlow || s.shares.isSlow(0) {
		if whole := s.calm - s.patience; whole > calmFrames {
			s.patience = calmFrames
		} else if whole > 0 && len(flows) > 1 {
			s.patience = min(calmFrames*s.patience, longestPatience)
		}
		s.calm = 0
	}
	smallest := minPiece
	if s.calm >= s.patience {
		if bytes < 2*corePiece || runtime.GOMAXPROCS(0) < maxFlows {
			return 1
		}
		smallest = corePiece
	}
	select {
	case s.wanted <- struct{}{}:
	default:
	}
	return min(len(flows), bytes/smallest)
}

// addFlow returns false if the sender is closed.
func (s *flowSender) addFlow(flow *bulkSender) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.closed {
		s.flows = append(s.flows, flow)
	}
	return !s.closed
}

// finish tells the peer that no frame follows. The system still delivers what was sent.
func (s *flowSender) finish() {
	for _, flow := range s.openFlows() {
		if half, ok := flow.raw.(interface{ CloseWrite() error }); ok {
			_ = half.CloseWrite() // close does it otherwise
		}
	}
}

// close is bulkSender.close for all flows.
func (s *flowSender) close(drop bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	for _, flow := range s.flows {
		flow.close(drop)
	}
}

// serveFlows opens the further flows of a link when they are wanted, and watches them until they
// are closed. They open one after the other while frames travel, so that no frame waits for a
// handshake. If one does not open, the link keeps those that it has.
func (l *link) serveFlows(ctx context.Context) {
	select {
	case <-l.bulkOut.wanted:
	case <-ctx.Done():
		return
	}
	var watchers sync.WaitGroup
	defer watchers.Wait()
	for number := 1; number < maxFlows; number++ {
		flow, err := l.bulkOut.openFlow(ctx, number)
		if err != nil {
			return
		}
		if !l.bulkOut.addFlow(flow) {
			flow.close(true)
			return
		}
		watchers.Go(func() { l.watchFlow(flow, number) })
	}
}

// watchFlow ends the link when a further flow is cut, even if no piece travels there. The peer
// writes nothing to a flow, so a read returns only at its end.
func (l *link) watchFlow(flow *bulkSender, number int) {
	_, err := flow.raw.Read(make([]byte, 1))
	if err == nil {
		err = io.ErrUnexpectedEOF
	}
	select {
	case <-l.done:
	case <-time.After(idleCutDelay):
		l.endLink(fmt.Errorf("flow %d of the ring connection: %w", number, err), false)
	}
}

// FlowUse says how the sending end of a link has used its TCP flows.
type FlowUse struct {
	Flows       int   // bulk connections that were opened
	SpreadBytes int64 // of the payloads that were cut, to travel on several flows
}

// CountFlows returns the zero value for a link that sends through no bulk connection.
func CountFlows(l allreduce.Link) FlowUse {
	own, ok := l.(*link)
	if !ok || own.bulkOut == nil {
		return FlowUse{}
	}
	return FlowUse{len(own.bulkOut.openFlows()), own.bulkOut.cutBytes.Load()}
}
