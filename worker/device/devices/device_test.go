package devices

import (
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/internal/exitcode"
)

func TestOpenDevice(t *testing.T) {
	for want, o := range map[string]DeviceOptions{
		`--device "tpu": allowed`:                {Name: "tpu"},
		`--device "cuda:x": allowed`:             {Name: "cuda:x"},
		"--own-products: allowed for GPUs only":  {Name: "cpu", OwnProducts: true},
		`--isa "avx2": allowed for CPUs only`:    {Name: "cuda:0", ISA: "avx2"},
		`isa is "mmx"`:                           {Name: "cpu", ISA: "mmx"},
		"lanes is -1: want 0 (one for each CPU)": {Name: "cpu", Lanes: -1},
	} {
		if _, err := OpenDevice(o); exitcode.Of(t.Context(), err) != exitcode.Usage || !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: %v, want %q", o, err, want)
		}
	}
	dev, err := OpenDevice(DeviceOptions{Name: "cpu", Lanes: 2})
	if err != nil {
		t.Fatal(err)
	}
	if dev.Lanes() != 2 {
		t.Errorf("%d lanes, want 2", dev.Lanes())
	}
	if err := dev.Close(); err != nil {
		t.Fatal(err)
	}
}
