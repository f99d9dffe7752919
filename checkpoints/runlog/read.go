package runlog

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/internal/printable"
)

// Line is a line of a worker's log.
type Line struct {
	Time    time.Time
	Worker  ringleader.WorkerID
	Level   string // INFO, WARN, ERROR
	Message string
	Run     int // in the store; 0: unknown
	// Fields has everything else: job, generation and step, and what belongs to the message.
	Fields map[string]any
}

// Read returns the lines of all workers, or of one, by time. Lines before a time are left out.
func Read(ctx context.Context, store checkpoints.Store, only ringleader.WorkerID, after time.Time) ([]Line, error) {
	return (&Reader{Only: only, after: after}).ReadNew(ctx, store)
}

// Reader follows the logs of a job. Workers store their lines at different times, so it remembers
// for each worker how far it has read. The zero value reads the lines of all workers.
type Reader struct {
	Only ringleader.WorkerID // empty: all workers
	// Run leaves out the lines that are known to be of another run. 0: all runs.
	Run int

	after time.Time
	read  map[string]position
}

// position is what a Reader has returned of a worker's log.
type position struct {
	object checkpoints.Info
	last   time.Time
}

// ReadNew returns the lines that no earlier call has returned, by time. It reads only the logs that
// have changed. After an error, the next call returns the same lines.
func (r *Reader) ReadNew(ctx context.Context, store checkpoints.Store) ([]Line, error) {
	objects, err := store.List(ctx, Dir+"/")
	if err != nil {
		return nil, fmt.Errorf("list logs: %w", err)
	}
	var all []Line
	var denials []error
	read := map[string]position{}
	maps.Copy(read, r.read)
	for _, o := range objects {
		escaped, _, _ := strings.Cut(strings.TrimSuffix(path.Base(o.Name), ".jsonl"), ",")
		name, err := url.PathUnescape(escaped)
		id := ringleader.WorkerID(name)
		before, known := read[o.Name]
		if !known {
			before.last = r.after
		}
		// The clock of the store may differ from the workers'.
		if err != nil || r.Only != "" && id != r.Only || o.Modified.Before(r.after.Add(-time.Hour)) ||
			known && o.Size == before.object.Size && o.Modified.Equal(before.object.Modified) {
			continue
		}
		text, err := checkpoints.ReadObject(ctx, store, o.Name, 2*maxBytes)
		if errors.Is(err, checkpoints.ErrDenied) {
			// An archived file must not hide the others. The next change of the file is read again.
			denials = append(denials, err)
			all = append(all, Line{Time: o.Modified, Worker: id, Level: "WARN", Message: "a part of the log cannot be read: " + err.Error(), Fields: map[string]any{}})
			read[o.Name] = position{o, before.last}
			continue
		} else if errors.Is(err, checkpoints.ErrNotExist) {
			continue
		} else if err != nil {
			return nil, fmt.Errorf("read log: %w", err)
		}
		now := position{o, before.last}
		for _, l := range parseLog(text) {
			if l.isOfRun(r.Run) && l.Time.After(before.last) {
				l.Worker = id
				if all = append(all, l); l.Time.After(now.last) {
					now.last = l.Time
				}
			}
		}
		read[o.Name] = now
	}
	if len(denials) > 0 && len(denials) == len(read) {
		return nil, fmt.Errorf("read log: %w", denials[0])
	}
	r.read = read
	slices.SortStableFunc(all, func(a, b Line) int { return a.Time.Compare(b.Time) })
	return all, nil
}

func (l Line) isOfRun(run int) bool { return run == 0 || l.Run == 0 || l.Run == run }

// parseLog returns the readable lines of one worker. A worker opens a job before it learns the
// job's run, so a line without a run takes the run of the job's next line.
func parseLog(text []byte) (lines []Line) {
	for line := range bytes.Lines(text) {
		if l, ok := parseLine(line); ok {
			lines = append(lines, l)
		}
	}
	runs := map[string]int{} // by job
	for i, l := range slices.Backward(lines) {
		if job, ok := l.Fields["job"].(string); ok {
			runs[job] = cmp.Or(l.Run, runs[job])
			lines[i].Run = runs[job]
		}
	}
	return lines
}

// parseLine reads a line as slog.JSONHandler writes it.
func parseLine(text []byte) (l Line, ok bool) {
	numbers := json.NewDecoder(bytes.NewReader(text))
	numbers.UseNumber()
	if numbers.Decode(&l.Fields) != nil {
		return l, false
	}
	at, _ := l.Fields["time"].(string)
	var err error
	l.Time, err = time.Parse(time.RFC3339Nano, at)
	l.Level, _ = l.Fields["level"].(string)
	l.Message, _ = l.Fields["msg"].(string)
	if number, ok := l.Fields[RunField].(json.Number); ok {
		l.Run, _ = strconv.Atoi(number.String()) // a fraction is no run
		delete(l.Fields, RunField)
	}
	for _, known := range []string{"time", "level", "msg"} {
		delete(l.Fields, known)
	}
	return l, err == nil
}

// String returns the line for people, without control characters of a terminal.
func (l Line) String() string {
	return l.format(fmt.Sprintf("%s %s %-5s", l.Time.UTC().Format("2006-01-02 15:04:05.000"), l.Worker, l.Level))
}

// Brief is like String, but leaves out the date, the level INFO, and the fields of most lines.
func (l Line) Brief() string {
	head := l.Time.UTC().Format(time.TimeOnly) + " " + string(l.Worker)
	if l.Level != "INFO" {
		head += " " + l.Level
	}
	common := []string{"job", "generation"}
	if l.Fields["from"] == "program" {
		common = append(common, "from", "step")
	}
	l.Fields = maps.Clone(l.Fields)
	for _, name := range common {
		delete(l.Fields, name)
	}
	return l.format(head)
}

func (l Line) format(head string) string {
	var text strings.Builder
	text.WriteString(printable.Escape(head + " " + l.Message))
	for _, name := range slices.SortedFunc(maps.Keys(l.Fields), compareFields) {
		fmt.Fprintf(&text, " %s=%s", printable.Escape(name), printable.Escape(fmt.Sprint(l.Fields[name])))
	}
	return text.String()
}

// compareFields puts the job, the generation and the step last, which most lines have.
func compareFields(a, b string) int {
	common := []string{"job", "generation", "step"}
	return cmp.Or(cmp.Compare(slices.Index(common, a), slices.Index(common, b)), cmp.Compare(a, b))
}
