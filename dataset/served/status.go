package served

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ringleader-dev/ringleader/checkpoints"
)

// Status is what one writer says about itself. Rows cannot tell a quiet shop from a server that is
// behind, nor show what a server has dropped. The writer replaces its status file after it has
// written its rows, so the file never promises more than the log has.
type Status struct {
	Writer string `json:"writer"` // as in the names of its files
	// All rows that the writer had received by WrittenUS, on its own clock, are in its files or in
	// Losses. The last one of them has this Sequence.
	WrittenUS int64 `json:"written_us"`
	Sequence  int64 `json:"sequence"`

	WrittenRows int64  `json:"written_rows"`
	Losses      []Loss `json:"losses,omitempty"`
	IsClosed    bool   `json:"closed"` // no further row will come
}

// Loss is a time in which a writer has dropped rows.
type Loss struct {
	FromUS  int64 `json:"from_us"`
	UntilUS int64 `json:"until_us"`
	Rows    int64 `json:"rows"`
}

const (
	// mostLosses keeps a status small. Beyond it, the oldest losses become one.
	mostLosses     = 100
	mostStatusSize = 1 << 20
	// silentAfter is the age of a status from which its writer counts as dead.
	silentAfter = 10 * writeEvery
	// ReadsAtATime is the number of files that a reader fetches together.
	ReadsAtATime = 16
)

// addLoss appends a loss.
func (s *Status) addLoss(l Loss) {
	if s.Losses = append(s.Losses, l); len(s.Losses) > mostLosses {
		first, second := s.Losses[0], &s.Losses[1]
		second.FromUS = min(first.FromUS, second.FromUS)
		second.UntilUS = max(first.UntilUS, second.UntilUS)
		second.Rows += first.Rows
		s.Losses = s.Losses[1:]
	}
}

// CountLost returns the rows of all losses that touch a time.
func (s *Status) CountLost(fromUS, untilUS int64) (rows int64) {
	for _, l := range s.Losses {
		if l.UntilUS >= fromUS && l.FromUS <= untilUS {
			rows += l.Rows
		}
	}
	return rows
}

var statusName = regexp.MustCompile(`^` + StatusDir + `/[^./_][^/]*\.json$`)

func nameStatus(writer string) string { return StatusDir + "/" + writer + ".json" }

// ReadStatuses returns the status of each writer that has one. Call it before ListFiles, which then
// finds all files that they promise.
func ReadStatuses(ctx context.Context, store checkpoints.Store) ([]Status, error) {
	objects, err := store.List(ctx, StatusDir+"/")
	if err != nil {
		return nil, err
	}
	objects = slices.DeleteFunc(objects, func(o checkpoints.Info) bool { return !statusName.MatchString(o.Name) })
	all := make([]Status, len(objects))
	reading, ctx := errgroup.WithContext(ctx)
	reading.SetLimit(ReadsAtATime)
	for i, o := range objects {
		reading.Go(func() error {
			text, err := checkpoints.ReadObject(ctx, store, o.Name, mostStatusSize)
			if err != nil {
				return err
			}
			err = json.Unmarshal(text, &all[i])
			if err == nil && nameStatus(all[i].Writer) != o.Name {
				err = errors.New("it names another writer")
			}
			if err != nil {
				return fmt.Errorf("read %s: %w; want a server's status, or no such file", o.Name, err)
			}
			return nil
		})
	}
	return all, reading.Wait()
}

// FindWrittenMS returns the time up to which the log has the rows of all running writers, at most
// now. One that has closed or fallen silent holds nothing back: if its files come after all, they
// correct the labels.
func FindWrittenMS(writers []Status, now time.Time) int64 {
	writtenUS, silentUS := now.UnixMicro(), now.Add(-silentAfter).UnixMicro()
	for _, s := range writers {
		if !s.IsClosed && s.WrittenUS > silentUS {
			writtenUS = min(writtenUS, s.WrittenUS)
		}
	}
	return writtenUS / 1000
}
