package sandbox

import (
	"bufio"
	"os/exec"
	"syscall"
	"testing"
	"time"
)

// TestUsageHasDescendants: a grandchild's memory counts, and its time stays after its end.
func TestUsageHasDescendants(t *testing.T) {
	const size = 64 << 20
	_, before := MeasureUsage()
	// dd has filled its buffer when the first byte arrives, and then waits for its reader.
	cmd := exec.Command("sh", "-c", "dd if=/dev/urandom bs=64M count=1 iflag=fullblock; true")
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err == nil {
		_, err = bufio.NewReader(out).ReadByte()
	}
	if err != nil {
		t.Fatal(err)
	}
	_, during := MeasureUsage()
	out.Close()
	if err := cmd.Wait(); err != nil {
		t.Fatal(err)
	}
	first, after := MeasureUsage()
	if grown := during - min(before, after); grown < size*3/4 || grown > 2*size {
		t.Errorf("memory: %d bytes before, %d with a buffer of %d, %d after", before, during, size, after)
	}
	var want time.Duration
	for _, who := range []int{syscall.RUSAGE_SELF, syscall.RUSAGE_CHILDREN} {
		var r syscall.Rusage
		if err := syscall.Getrusage(who, &r); err != nil {
			t.Fatal(err)
		}
		want += time.Duration(r.Utime.Nano() + r.Stime.Nano())
	}
	if last, _ := MeasureUsage(); first > want+4*tick || last < want-4*tick {
		t.Errorf("CPU time: %v, then %v by getrusage, then %v", first, want, last)
	}
}
