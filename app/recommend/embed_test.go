package recommend

import (
	"io"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/progress"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/recommender/serving"
	"github.com/ringleader-dev/ringleader/worker/device/devices"
)

func TestEmbed(t *testing.T) {
	data, run := untrainedRun(t)
	dir := t.TempDir()
	defaults := EmbedOptions{Checkpoint: run, Data: data, Out: filepath.Join(dir, "out"), AsOf: "end", PartUsers: 32, Device: devices.DeviceOptions{Name: "cpu"}}
	embed := func(change func(*EmbedOptions)) (*serving.Report, string, error) {
		o := defaults
		change(&o)
		var shown strings.Builder
		show := progress.New(&shown, false, time.Now)
		r, err := Embed(t.Context(), opener, o, io.Discard, show)
		noError(t, show.Done())
		return r, shown.String(), err
	}
	mustEmbed := func(change func(*EmbedOptions)) *serving.Report {
		r, _, err := embed(change)
		noError(t, err)
		return r
	}
	first, shown, err := embed(func(o *EmbedOptions) { o.AsOf = "cut" })
	noError(t, err)
	if first.Made != first.Users || !strings.Contains(shown, "users 1/") || !strings.Contains(shown, " 100%") {
		t.Errorf("%+v; shown %s", first, shown)
	}
	second := mustEmbed(func(*EmbedOptions) {})
	if second.Kept == 0 || second.Made == 0 || second.AsOfMS <= first.AsOfMS || !second.Current {
		t.Errorf("%+v", second)
	}
	alone := mustEmbed(func(o *EmbedOptions) { o.Out, o.Threads = filepath.Join(dir, "alone"), 1 })
	from := mustEmbed(func(o *EmbedOptions) { o.Out, o.From = filepath.Join(dir, "from"), defaults.Out })
	full := mustEmbed(func(o *EmbedOptions) { o.Full = true })
	if !slices.Equal(alone.Files, second.Files) || !slices.Equal(from.Files, second.Files) || !slices.Equal(full.Files, second.Files) || from.Kept == 0 || full.Found != full.Users {
		t.Errorf("the files differ:\n%+v\n%+v\n%+v\n%+v", second, alone, from, full)
	}

	for asOf, want := range map[string]int{"end": exitcode.OK, "cut": exitcode.OK, "2100-01-01": exitcode.Input} {
		e := &editions{opener: opener, warn: io.Discard, options: &ServeOptions{Checkpoint: run, Data: data, AsOf: asOf, Embeddings: defaults.Out, TowersOnly: true}}
		if err := e.openFirst(t.Context()); exitcode.Of(t.Context(), err) != want || err == nil && e.current.Model.Items == nil {
			t.Errorf("serve --embeddings --as-of %s: %v", asOf, err)
		} else if err == nil {
			noError(t, e.current.close())
		}
	}

	other, ranker := t.TempDir(), t.TempDir()
	writeNextState(t, run, other)
	ranking, err := job.Parse([]byte("what: {task: rank, steps: 1}"), "/", "what.data="+data)
	noError(t, err)
	writeCheckpoint(t, ranker, checkpoints.Start(ranking.What.Digest(), nil), ranking)
	if _, _, err := embed(func(o *EmbedOptions) { o.Checkpoint = ranker }); err == nil || !strings.Contains(err.Error(), "it has a ranking model") {
		t.Errorf("a ranking model: %v", err)
	}
	for _, c := range []struct {
		name   string
		change func(*EmbedOptions)
		code   int
	}{
		{"unknown time", func(o *EmbedOptions) { o.AsOf = "spring" }, exitcode.Usage},
		{"--full and --from", func(o *EmbedOptions) { o.Full, o.From = true, o.Out }, exitcode.Usage},
		{"no users in a file", func(o *EmbedOptions) { o.PartUsers = 0 }, exitcode.Usage},
		{"parts from 1", func(o *EmbedOptions) { o.Part = "2/2" }, exitcode.Usage},
		{"no number of parts", func(o *EmbedOptions) { o.Part = "0" }, exitcode.Usage},
		{"unknown device", func(o *EmbedOptions) { o.Device.Name = "abacus" }, exitcode.Usage},
		{"before the first action", func(o *EmbedOptions) { o.AsOf = "2001-01-01" }, exitcode.Input},
		{"--from without embeddings", func(o *EmbedOptions) { o.Out, o.From = filepath.Join(dir, "new"), t.TempDir() }, exitcode.Input},
		{"another model", func(o *EmbedOptions) { o.Checkpoint = other }, exitcode.Input},
		{"another model with --full", func(o *EmbedOptions) { o.Checkpoint, o.Full = other, true }, exitcode.OK},
	} {
		if _, _, err := embed(c.change); exitcode.Of(t.Context(), err) != c.code {
			t.Errorf("%s: %v, want exit code %d", c.name, err, c.code)
		}
	}
}
