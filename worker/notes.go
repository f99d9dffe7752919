package worker

import (
	"sync"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/internal/printable"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// maxNotes is how many notes a worker adds to the history of a job. A program chooses their texts.
const maxNotes = 32

// newNoter returns a function that adds a note to a job's history and log, once for each text.
// cause is that of its events, and may be empty.
func (a *agent) newNoter(id ringleader.JobID, secrets job.Secrets, cause string) func(text string) {
	var mu sync.Mutex
	sent, redactor := map[string]bool{}, printable.NewRedactor(secrets.Entries())
	return func(text string) {
		text = redactor.Hide(text)
		mu.Lock()
		defer mu.Unlock()
		if sent[text] || len(sent) == maxNotes {
			return
		}
		sent[text] = true
		a.cfg.Log.Info("note: "+text, "job", id)
		a.sendNoteWithCause(id, text, cause)
	}
}

func (a *agent) sendNote(id ringleader.JobID, text string) { a.sendNoteWithCause(id, text, "") }

func (a *agent) sendNoteWithCause(id ringleader.JobID, text, cause string) {
	a.sendToLeader(&rpcpb.AttachRequest{Message: &rpcpb.AttachRequest_Noted{Noted: &rpcpb.Noted{JobId: string(id), Text: text, Cause: cause}}})
}
