package program

import (
	"context"
	"errors"
	"os"
	"time"

	"github.com/ringleader-dev/ringleader/internal/hostmemory"
	"github.com/ringleader-dev/ringleader/internal/project"
	"github.com/ringleader-dev/ringleader/program/internal/handover"
	"github.com/ringleader-dev/ringleader/program/internal/pyproc"
)

// A worker asks its Lender for an interpreter with a loanRequest, and a new socket for that loan.
// The Lender sends a loan there, or closes the socket. The worker ends the loan by closing its
// side, which its death does too, and is then told how the interpreter has ended.

type loanRequest struct {
	Device string // see Options
}

// loan comes with the files of pyproc.Loan.
type loan struct {
	pyproc.Loan
	Loaded       *loadedProgram // nil: the interpreter waits at the gate
	HasFirstFile bool           // it follows the other files
}

// Connect returns the Options.Lender for the worker with an index, or nil if there is nothing to
// lend. The caller passes the file to the worker's process, and closes it.
func (l *Lender) Connect(worker int) (*os.File, error) {
	if l == nil || l.opening == nil {
		return nil, nil
	}
	requests, there, err := handover.NewPair()
	if err != nil {
		return nil, err
	}
	l.talkOver(requests, func() {
		for {
			var request loanRequest
			files, err := requests.Receive(&request)
			if err != nil || len(files) != 1 {
				return
			}
			conn, err := handover.Open(files[0])
			files[0].Close()
			if err == nil {
				l.talkOver(conn, func() { l.lendInterpreter(conn, worker, request) })
			}
		}
	})
	return there, nil
}

// talkOver runs a conversation in a goroutine. Its end, or that of the Lender, closes conn.
func (l *Lender) talkOver(conn handover.Conn, talk func()) {
	l.running.Go(func() {
		defer conn.Close()
		defer context.AfterFunc(l.ctx, func() { conn.Close() })()
		talk()
	})
}

// lendInterpreter lasts as long as the loan.
func (l *Lender) lendInterpreter(conn handover.Conn, worker int, request loanRequest) {
	var process *pyproc.Process
	if l.mayClone(worker) {
		<-l.compared
		var t *template
		if process, t = l.lendClone(conn, worker); process != nil {
			defer l.recordReturn(t)
		}
	} else {
		o := l.opening.options
		o.Device = request.Device
		if process = l.removeHeadStart(&o).take(l.ctx); process != nil {
			sendLoan(conn, process, nil)
		}
	}
	l.recordSeated(worker)
	if process == nil {
		return
	}
	_, _ = conn.Read(make([]byte, 1)) // until the worker closes its side
	_ = conn.Send(process.Reclaim())  // the worker may be dead
}

// mayClone is false if a worker need not wait for the twin to learn that it gets no clone.
func (l *Lender) mayClone(worker int) bool {
	if !l.opening.isCloned || lacksOwnFolder(&l.opening.options, worker) {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if worker%2 == 1 && l.first == nil {
		return false
	}
	return !isGuest(worker) || !l.opening.sharing.IsExclusive
}

// lendClone returns the clone that it has sent and its template, or nil. Neighbours get clones of
// different loaders, so that the workers still notice a difference that only a later step shows.
func (l *Lender) lendClone(conn handover.Conn, worker int) (*pyproc.Process, *template) {
	l.mu.Lock()
	defer l.mu.Unlock()
	t := l.twin
	if worker%2 == 1 {
		t = l.first
	}
	if t == nil || t.isSpent || t.isExclusive && isGuest(worker) {
		return nil, nil
	}
	o := &l.opening.options
	request := pyproc.CloneRequest{Files: project.ReadHashes(o.What.Program.Files), IsGuest: isGuest(worker)}
	clone, err := t.opener.Clone(request, o.openTimeout())
	if err != nil {
		t.spend()
		return nil, nil
	}
	t.clones++
	t.isSpent = t.isExclusive
	sendLoan(conn, clone, l.loaded)
	return clone, t
}

func (l *Lender) recordReturn(t *template) {
	l.mu.Lock()
	defer l.mu.Unlock()
	t.clones--
	t.closeIfUnused()
}

// sendLimit bounds the wait for a worker that is paused.
const sendLimit = 10 * time.Second

// sendLoan closes conn if it fails, which ends the loan. loaded may be nil.
func sendLoan(conn handover.Conn, process *pyproc.Process, loaded *loadedProgram) {
	_ = conn.SetWriteDeadline(time.Now().Add(sendLimit))
	err := process.Lend(func(interpreter pyproc.Loan, files []*os.File) error {
		answer := loan{Loan: interpreter, Loaded: loaded, HasFirstFile: loaded != nil && loaded.firstFile != nil}
		if answer.HasFirstFile {
			files = append(files, loaded.firstFile)
		}
		return conn.Send(answer, files...)
	})
	_ = conn.SetWriteDeadline(time.Time{})
	if err != nil {
		conn.Close()
	}
}

// maxKeptParameters is how many bytes of first parameters are kept for workers that start later.
const maxKeptParameters = 64 << 20

// recordSeated ends the cloning when all workers of the start have had their answer, if the
// templates hold first values that a worker's own loader would release after the first step.
func (l *Lender) recordSeated(worker int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if worker < l.seats.Workers {
		l.seated[worker] = true
	}
	if len(l.seated) < l.seats.Workers || l.loaded == nil {
		return
	}
	available, _ := hostmemory.Available()
	size := l.loaded.firstBytes
	isCheap := size == 0 || size <= maxKeptParameters && available >= spareMemory
	if isCheap && len(l.loaded.Description.Tables) == 0 {
		return
	}
	l.loaded.firstFile.Close()
	l.loaded = nil
	for _, t := range []*template{l.first, l.twin} {
		if t != nil && t.clones > 0 {
			t.forgetInOpener()
		}
		t.spend()
	}
}

// errNoLoan is the error of a worker that loads the program itself.
var errNoLoan = errors.New("the command has no interpreter to lend")

// borrowInterpreter asks Options.Lender for an interpreter, and waits for it. loaded is nil if the
// interpreter waits at the gate.
func borrowInterpreter(ctx context.Context, o *Options) (_ *pyproc.Process, loaded *loadedProgram, _ error) {
	conn, err := requestLoan(o)
	if err != nil {
		return nil, nil, err
	}
	var answer loan
	files, err := awaitLoan(ctx, o, conn, &answer)
	if err != nil {
		conn.Close()
		return nil, nil, errNoLoan
	}
	if answer.HasFirstFile {
		last := len(files) - 1
		answer.Loaded.firstFile = files[last]
		files = files[:last]
	}
	borrower := pyproc.Borrower{Config: o.processConfig(), Job: o.Job, Log: o.Log, GiveBack: func() string { return giveBack(conn) }}
	process, err := pyproc.Borrow(ctx, borrower, answer.Loan, files)
	if err != nil && answer.Loaded != nil {
		answer.Loaded.firstFile.Close()
	}
	return process, answer.Loaded, err
}

func requestLoan(o *Options) (handover.Conn, error) {
	requests, err := handover.Open(o.Lender)
	if err != nil {
		return handover.Conn{}, err
	}
	defer requests.Close()
	conn, there, err := handover.NewPair()
	if err != nil {
		return handover.Conn{}, err
	}
	defer there.Close()
	if err := requests.Send(loanRequest{Device: o.Device}, there); err != nil {
		conn.Close()
		return handover.Conn{}, err
	}
	return conn, nil
}

// awaitLoan advances the worker's heartbeat meanwhile, since the Lender ends a twin that hangs.
func awaitLoan(ctx context.Context, o *Options, conn handover.Conn, answer *loan) (files []*os.File, err error) {
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	received := make(chan struct{})
	go func() {
		defer close(received)
		files, err = conn.Receive(answer)
	}()
	beats := time.NewTicker(100 * time.Millisecond)
	defer beats.Stop()
	for {
		select {
		case <-received:
			return files, err
		case <-beats.C:
			if o.Heartbeat != nil {
				o.Heartbeat.Add(1)
			}
		}
	}
}

// reclaimLimit bounds the wait for a Lender whose command is paused, or whose GPU is stuck.
const reclaimLimit = 15 * time.Second

// giveBack ends a loan, and says how its interpreter has ended.
func giveBack(conn handover.Conn) string {
	defer conn.Close()
	_ = conn.CloseWrite()
	_ = conn.SetReadDeadline(time.Now().Add(reclaimLimit))
	how := "the process that had opened the program has ended"
	_, _ = conn.Receive(&how) // the command may be dead
	return how
}

// useClone completes the opening of a program whose loader is a clone. See openProgram.
func useClone(ctx context.Context, clone *pyproc.Process, o *Options, loaded *loadedProgram) (d Description, first []byte, err error) {
	defer loaded.firstFile.Close()
	if o.served != nil {
		if err := (loader{clone, o}).call(ctx, *o.served, nil); err != nil {
			return d, nil, err
		}
	}
	if loaded.firstFile != nil {
		if first, err = mapFile(loaded.firstFile); err != nil {
			return d, nil, err
		}
	}
	d = loaded.Description
	d.Examples = loaded.Examples
	d.Joint = loaded.Joint
	d.served = loaded.Served
	d.inspection = loaded.Inspection
	d.uncompiled = loaded.Uncompiled
	if o.Note != nil {
		for _, note := range loaded.Notes {
			o.Note(note)
		}
	}
	return d, first, nil
}
