package served

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"time"

	"github.com/ringleader-dev/ringleader/checkpoints"
)

const (
	writeEvery = time.Minute
	writeBytes = 32 << 20  // of rows in memory, which are then written sooner
	mostBytes  = 128 << 20 // of all rows in memory
	putLimit   = time.Minute
	retryAfter = 5 * time.Second
	probeLimit = 5 * time.Second
	closeLimit = 15 * time.Second
	lastLimit  = 2 * time.Second // for the last status
)

// Writer adds a server's rows to a log. Its methods never wait for the store, except Close, and
// several goroutines may call them.
//
// If the store fails for so long that the memory is full, the writer drops all rows until it has
// written some again. A loss is thereby a stretch of time, which hits all arms and users alike.
type Writer struct {
	store checkpoints.Store
	log   *slog.Logger
	wake  chan struct{}
	stop  context.CancelFunc
	ended chan struct{}

	mu            sync.Mutex
	pages         []*Page
	actions       []*Action
	newBytes      int // of pages and actions
	takenBytes    int // of chunks
	isFull        bool
	last          receipt
	status        Status
	isDropping    bool // the last loss of the status goes on
	counts        RowCounts
	reportedDrops int64 // to the log, by Page.lostRows

	// One goroutine uses these at a time.
	chunks []chunk // that are not stored yet
	files  int     // that are
	taken  receipt // the chunks end with this sequence, and were made at this time
}

// RowCounts counts the rows that a Writer has been given.
type RowCounts struct{ Written, Waiting, Dropped int64 }

// NewWriter starts a writer. A store that is down or full is no error, since requests must be
// answered anyway.
func NewWriter(ctx context.Context, store checkpoints.Store, log *slog.Logger) (*Writer, error) {
	w := &Writer{store: store, log: log, wake: make(chan struct{}, 1), ended: make(chan struct{})}
	w.status.Writer = strings.ToLower(rand.Text()[:12])
	w.takeRows()
	probe, cancel := context.WithTimeout(ctx, probeLimit)
	defer cancel()
	if err := w.writeStatus(probe); errors.Is(err, checkpoints.ErrUnavailable) || errors.Is(err, checkpoints.ErrFull) {
		w.warnAboutStore(err)
	} else if err != nil {
		return nil, err
	}
	// Requests are still answered for a while after ctx has ended.
	ctx, w.stop = context.WithCancel(context.WithoutCancel(ctx))
	go w.writeRegularly(ctx)
	return w, nil
}

// AddPage logs a page, which the caller must not change any more.
func (w *Writer) AddPage(p *Page) {
	if len(p.Items) == 0 {
		return
	}
	size := 256 + len(p.Request) + len(p.User) + len(p.Surface) + measureTexts(p.Items) + 8*len(p.Scores) + 24*len(p.Placings)
	for i := range p.Features {
		f := &p.Features[i]
		size += 80 + len(f.Name) + 8*len(f.Numbers) + measureTexts(f.Texts)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.admitRows(len(p.Items), size) {
		p.receipt = w.last
		p.lostRows = w.counts.Dropped - w.reportedDrops
		w.reportedDrops = w.counts.Dropped
		w.pages = append(w.pages, p)
	}
}

// AddAction logs an action.
func (w *Writer) AddAction(a Action) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.admitRows(1, 128+len(a.User)+len(a.Item)+len(a.Request)) {
		a.receipt = w.last
		w.actions = append(w.actions, &a)
	}
}

func measureTexts(texts []string) (size int) {
	for _, text := range texts {
		size += 16 + len(text)
	}
	return size
}

// admitRows counts rows of some bytes, and tells whether they are kept.
func (w *Writer) admitRows(rows, size int) bool {
	nowUS := time.Now().UnixMicro()
	if w.isFull {
		w.dropRows(int64(rows), nowUS)
		return false
	}
	w.isDropping = false
	w.counts.Waiting += int64(rows)
	w.last.sequence++
	// Readers of the previous release tell a file's pages apart by this time.
	if behindUS := w.last.receivedUS - nowUS; behindUS >= 0 && behindUS < time.Second.Microseconds() {
		nowUS += behindUS + 1
	}
	w.last.receivedUS = nowUS
	w.newBytes += size
	w.isFull = w.newBytes+w.takenBytes >= mostBytes
	if w.newBytes >= writeBytes {
		select {
		case w.wake <- struct{}{}:
		default:
		}
	}
	return true
}

// dropRows adds rows to the present loss, or begins one.
func (w *Writer) dropRows(rows, nowUS int64) {
	if !w.isDropping {
		w.isDropping = true
		w.status.addLoss(Loss{FromUS: nowUS, UntilUS: nowUS})
	}
	loss := &w.status.Losses[len(w.status.Losses)-1]
	loss.UntilUS = max(loss.UntilUS, nowUS)
	loss.Rows += rows
	w.counts.Dropped += rows
}

// CountRows returns the counts since the start.
func (w *Writer) CountRows() RowCounts {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.counts
}

// Close writes the remaining rows. It gives up after a while, and then says how many are lost.
func (w *Writer) Close() error {
	w.stop()
	<-w.ended
	ctx, cancel := context.WithTimeout(context.Background(), closeLimit)
	defer cancel()
	err := w.writeChunks(ctx) // those that an earlier attempt has left
	if err == nil {
		w.takeRows()
		err = w.writeChunks(ctx)
	}
	if err != nil {
		err = fmt.Errorf("%d rows of the served log are lost: %w", w.CountRows().Waiting, err)
	}
	w.closeStatus()
	ctx, cancelLast := context.WithTimeout(context.Background(), lastLimit)
	defer cancelLast()
	if statusErr := w.writeStatus(ctx); err == nil && statusErr != nil {
		w.log.Warn("cannot write the last status of the served log, which may then lack some losses", "dropped_rows", w.CountRows().Dropped, "error", statusErr)
	}
	return err
}

// closeStatus counts the rows that still wait as lost.
func (w *Writer) closeStatus() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.taken = w.findPresent()
	w.status.IsClosed = true
	if w.counts.Waiting > 0 {
		w.status.addLoss(Loss{FromUS: w.status.WrittenUS, UntilUS: w.taken.receivedUS, Rows: w.counts.Waiting})
	}
}

// findPresent returns the last sequence, and a time that is not before its row's unless the clock
// has been set back.
func (w *Writer) findPresent() receipt {
	present := receipt{w.last.sequence, time.Now().UnixMicro()}
	if aheadUS := w.last.receivedUS - present.receivedUS; aheadUS > 0 && aheadUS <= time.Second.Microseconds() {
		present.receivedUS += aheadUS
	}
	return present
}

// writeStatus says that all taken rows are written.
func (w *Writer) writeStatus(ctx context.Context) error {
	w.mu.Lock()
	w.status.WrittenUS = w.taken.receivedUS
	w.status.Sequence = w.taken.sequence
	w.status.WrittenRows = w.counts.Written
	text, _ := json.Marshal(&w.status) // texts and whole numbers always have JSON
	w.mu.Unlock()
	return w.putFile(ctx, nameStatus(w.status.Writer), text)
}

func (w *Writer) writeRegularly(ctx context.Context) {
	defer close(w.ended)
	tick := time.NewTicker(writeEvery)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		case <-w.wake:
		}
		w.takeRows()
		if w.writeChunks(ctx) != nil {
			return
		}
		if err := w.writeStatus(ctx); err != nil && ctx.Err() == nil {
			w.warnAboutStore(err) // the next round tries again
		}
	}
}

// takeRows makes chunks of all new rows. There must be no earlier chunks.
func (w *Writer) takeRows() {
	w.mu.Lock()
	pages, actions := w.pages, w.actions
	w.pages, w.actions = nil, nil
	w.takenBytes, w.newBytes = w.newBytes, 0
	w.taken = w.findPresent()
	w.mu.Unlock()
	w.chunks = divideRows(pages, actions)
}

// writeChunks fails only when ctx ends.
func (w *Writer) writeChunks(ctx context.Context) error {
	for hasFailed := false; len(w.chunks) > 0; {
		err := w.writeChunk(ctx, w.chunks[0])
		if err == nil {
			if w.chunks = w.chunks[1:]; hasFailed {
				w.log.Info("can write the served log again", "dropped_rows", w.CountRows().Dropped)
				hasFailed = false
			}
			continue
		}
		if hasFailed = true; ctx.Err() == nil {
			w.warnAboutStore(err)
		}
		select {
		case <-ctx.Done():
			return err
		case <-time.After(retryAfter):
		}
	}
	w.chunks = nil // which frees the rows
	w.mu.Lock()
	defer w.mu.Unlock()
	w.takenBytes = 0
	w.isFull = w.newBytes >= mostBytes
	return nil
}

// writeChunk uses the same name in each attempt, so a file that has arrived without a confirmation
// does not count twice.
func (w *Writer) writeChunk(ctx context.Context, c chunk) error {
	content, err := c.encode()
	if err != nil {
		return err
	}
	if err := w.putFile(ctx, nameFile(c.dir, c.timeMS, w.status.Writer, w.files), content); err != nil {
		return err
	}
	w.files++
	w.mu.Lock()
	defer w.mu.Unlock()
	w.counts.Waiting -= int64(c.rows)
	w.counts.Written += int64(c.rows)
	return nil
}

func (w *Writer) putFile(ctx context.Context, name string, content []byte) error {
	ctx, cancel := context.WithTimeout(ctx, putLimit)
	defer cancel()
	hash := sha256.Sum256(content)
	return w.store.Put(ctx, name, bytes.NewReader(content), int64(len(content)), hash[:], false)
}

func (w *Writer) warnAboutStore(err error) {
	w.log.Warn("cannot write the served log; its rows wait in memory, and are dropped once that is full", "place", w.store.URL(), "error", err)
}
