package outputs

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/mem"
)

func storeAsRun(t *testing.T, store *mem.Store, run int, name string) error {
	update, err := BeginUpdate(t.Context(), store, run, []string{name})
	if err != nil {
		return err
	}
	if err := Put(t.Context(), store, name, strings.NewReader(fmt.Sprint(run)), 1); err != nil {
		return err
	}
	return update.Finish(t.Context(), map[string]int64{name: 1}, nil)
}

// TestWriterDiesAtEachRequest: no run gets a different run's file without a warning.
func TestWriterDiesAtEachRequest(t *testing.T) {
	for last := 0; ; last++ {
		store := mem.New()
		noError(t, storeAsRun(t, store, 1, "a"))
		store.Inject(func(op mem.Op) (f mem.Fault) {
			if op.N > last {
				f.Err = checkpoints.ErrUnavailable
			}
			return f
		})
		hasFinished := storeAsRun(t, store, 2, "a") == nil
		store.Inject(nil)
		for run := 1; run <= 2; run++ {
			files, err := ListOfRun(t.Context(), store, run)
			noError(t, err)
			isOwn := string(store.Bytes(nameObject("a"))) == fmt.Sprint(run)
			isWarned := files[0].Warning != ""
			if !isOwn && !isWarned || isOwn && isWarned && hasFinished {
				t.Errorf("after %d requests, run %d gets %+v", last, run, files[0])
			}
		}
		if hasFinished {
			return
		}
	}
}

// TestDamagedMarks: new outputs are still stored, and the old ones keep a warning.
func TestDamagedMarks(t *testing.T) {
	store := mem.New()
	noError(t, storeAsRun(t, store, 1, "a"))
	store.Set(RunsName, []byte("{"))
	noError(t, storeAsRun(t, store, 2, "b"))
	files, err := ListOfRun(t.Context(), store, 2)
	noError(t, err)
	if files[0].Warning == "" || files[1].Warning != "" {
		t.Errorf("%+v; expected a warning for a only", files)
	}
}

func TestTruncatedOutput(t *testing.T) {
	store := mem.New()
	noError(t, storeAsRun(t, store, 1, "a"))
	store.Set(nameObject("a"), nil)
	files, err := ListOfRun(t.Context(), store, 1)
	if err != nil || !strings.Contains(files[0].Warning, "shorter") {
		t.Errorf("%+v, %v; expected a warning", files, err)
	}
}
