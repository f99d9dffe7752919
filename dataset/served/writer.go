package served

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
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
)

// Writer adds a server's rows to a log. Its methods never wait for the store, except Close, and
// several goroutines may call them.
//
// If the store fails for so long that the memory is full, the writer drops all rows until it has
// written some again. A loss is thereby a stretch of time, which hits all arms and users alike.
type Writer struct {
	store  checkpoints.Store
	log    *slog.Logger
	server string // tells this writer's files from all others
	wake   chan struct{}
	stop   context.CancelFunc
	ended  chan struct{}

	mu            sync.Mutex
	pages         []*Page
	actions       []*Action
	newBytes      int // of pages and actions
	takenBytes    int // of chunks
	isFull        bool
	lastUS        int64
	counts        RowCounts
	reportedDrops int64 // to the log, by Page.lostRows

	// One goroutine uses these at a time.
	chunks []chunk // that are not stored yet
	files  int     // that are
}

// RowCounts counts the rows that a Writer has been given.
type RowCounts struct{ Written, Waiting, Dropped int64 }

// markName is an empty file by which a writer finds out at its start whether it may write.
const markName = "_served"

// NewWriter starts a writer. A store that is down or full is no error, since requests must be
// answered anyway.
func NewWriter(ctx context.Context, store checkpoints.Store, log *slog.Logger) (*Writer, error) {
	w := &Writer{store: store, log: log, server: strings.ToLower(rand.Text()[:12]), wake: make(chan struct{}, 1), ended: make(chan struct{})}
	probe, cancel := context.WithTimeout(ctx, probeLimit)
	defer cancel()
	if err := w.putFile(probe, markName, nil); errors.Is(err, checkpoints.ErrUnavailable) || errors.Is(err, checkpoints.ErrFull) {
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
	size := 256 + len(p.Request) + len(p.User) + len(p.Surface) + measureTexts(p.Items) + 8*len(p.Scores)
	for i := range p.Features {
		f := &p.Features[i]
		size += 80 + len(f.Name) + 8*len(f.Numbers) + measureTexts(f.Texts)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.admitRows(len(p.Items), size) {
		p.receivedUS, p.lostRows = w.lastUS, w.counts.Dropped-w.reportedDrops
		w.reportedDrops = w.counts.Dropped
		w.pages = append(w.pages, p)
	}
}

// AddAction logs an action.
func (w *Writer) AddAction(a Action) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.admitRows(1, 128+len(a.User)+len(a.Item)+len(a.Request)) {
		a.receivedUS = w.lastUS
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
	if w.isFull {
		w.counts.Dropped += int64(rows)
		return false
	}
	w.counts.Waiting += int64(rows)
	w.lastUS = max(w.lastUS+1, time.Now().UnixMicro())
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
		return fmt.Errorf("%d rows of the served log are lost: %w", w.CountRows().Waiting, err)
	}
	return nil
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
	}
}

// takeRows makes chunks of all new rows. There must be no earlier chunks.
func (w *Writer) takeRows() {
	w.mu.Lock()
	pages, actions := w.pages, w.actions
	w.pages, w.actions = nil, nil
	w.takenBytes, w.newBytes = w.newBytes, 0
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
	ctx, cancel := context.WithTimeout(ctx, putLimit)
	defer cancel()
	if err := w.putFile(ctx, nameFile(c.dir, c.timeMS, w.server, w.files), content); err != nil {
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
	hash := sha256.Sum256(content)
	return w.store.Put(ctx, name, bytes.NewReader(content), int64(len(content)), hash[:], false)
}

func (w *Writer) warnAboutStore(err error) {
	w.log.Warn("cannot write the served log; its rows wait in memory, and are dropped once that is full", "place", w.store.URL(), "error", err)
}
