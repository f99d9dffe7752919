package timed_test

import (
	"reflect"
	"testing"

	"go.uber.org/goleak"

	"github.com/ringleader-dev/ringleader/worker/device"
	"github.com/ringleader-dev/ringleader/worker/device/cpu"
	"github.com/ringleader-dev/ringleader/worker/device/devicetest"
	"github.com/ringleader-dev/ringleader/worker/device/timed"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func open(t testing.TB, notes timed.Notes) *timed.Device {
	t.Helper()
	d, err := cpu.Open(cpu.Options{})
	if err != nil {
		t.Fatal(err)
	}
	w := timed.Wrap(d)
	w.Record(notes)
	return w
}

// TestForwards compares all results with those of the device itself, and checks that each operator
// is recorded under its own name.
func TestForwards(t *testing.T) {
	devicetest.RunManagement(t, func(t testing.TB) device.Device { return open(t, timed.Nothing) })

	var want map[string][]uint64
	t.Run("itself", func(t *testing.T) {
		d, err := cpu.Open(cpu.Options{})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			if err := d.Close(); err != nil {
				t.Error(err)
			}
		})
		want = devicetest.Bits(t, d)
	})
	d := open(t, timed.Costs)
	t.Run("recording", func(t *testing.T) {
		if got := devicetest.Bits(t, d); !reflect.DeepEqual(got, want) {
			t.Error("the results have other bits than those of the device itself")
		}
	})
	noted := map[string]bool{}
	for _, c := range d.Costs() {
		noted[c.Operator] = c.Calls > 0 && c.Time > 0
	}
	for m := range reflect.TypeFor[device.Lane]().Methods() {
		if wanted := m.Name != "Sync" && m.Name != "Close"; noted[m.Name] != wanted {
			t.Errorf("%s is noted: %v, want %v", m.Name, noted[m.Name], wanted)
		}
	}
	if p := d.Products(); len(p) > 0 {
		t.Errorf("%d lanes have products, want none", len(p))
	}
	before := len(d.Costs())
	d.Record(timed.Products)
	t.Run("products", func(t *testing.T) { devicetest.Bits(t, d) })
	if p := d.Products(); len(p) != 1 || len(p[0]) < 100 || len(d.Costs()) != before {
		t.Errorf("products of %d lanes, costs of %d operators after those of %d: want one lane's and no more costs", len(p), len(d.Costs()), before)
	}
	if err := d.Close(); err != nil {
		t.Error(err)
	}
}

// asynchronous hides that the host can access the memory of a device.
type asynchronous struct{ device.Device }

// TestAsynchronous checks that operators of a device with its own memory are timed until they have
// finished.
func TestAsynchronous(t *testing.T) {
	inner := open(t, timed.Nothing)
	d := timed.Wrap(asynchronous{inner})
	if inner.IsAsynchronous() || !d.IsAsynchronous() {
		t.Errorf("asynchronous: %v with memory of the host, %v without; want false and true", inner.IsAsynchronous(), d.IsAsynchronous())
	}
	d.Record(timed.Costs)
	devicetest.Bits(t, d)
	for _, c := range d.Costs() {
		if c.Calls == 0 || c.Time <= 0 {
			t.Errorf("%d calls of %s took %v", c.Calls, c.Operator, c.Time)
		}
	}
}

// TestSilent checks that nothing is recorded before Record is called.
func TestSilent(t *testing.T) {
	d := open(t, timed.Nothing)
	devicetest.Bits(t, d)
	if c, p := d.Costs(), d.Products(); len(c) > 0 || len(p) > 0 {
		t.Errorf("noted %v and %v, want nothing", c, p)
	}
}
