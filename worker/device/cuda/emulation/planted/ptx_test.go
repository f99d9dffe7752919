//go:build cuda

package planted

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"
	"gorgonia.org/cu"
)

const ptxThreads = 64

// kernelWith wraps instructions in a kernel. %thread is the thread's number, %data points to a word
// for each thread, and %own to four bytes of shared memory. The thread's result is %d.
func kernelWith(body string) string {
	return `.version 8.0
.target sm_90
.address_size 64
.visible .entry test ( .param .u64 data ) .maxntid 64 , 1 , 1 {
.reg .b64 %d , %data , %at ; .reg .b32 %thread , %own , %r<4> ; .reg .pred %p ;
.shared .align 16 .b8 tile [ 256 ] ;
ld.param.u64 %data , [ data ] ; mov.u32 %thread , %tid.x ; mov.b64 %d , 0 ;
mov.u32 %own , tile ; mad.lo.s32 %own , %thread , 4 , %own ;
` + body + `
mul.wide.u32 %at , %thread , 8 ; add.s64 %at , %at , %data ; st.global.u64 [ %at ] , %d ; ret ; }`
}

// reportOf returns what the emulation writes to standard error while f runs.
func reportOf(t *testing.T, f func()) string {
	file, err := os.Create(filepath.Join(t.TempDir(), "stderr"))
	must(t, err)
	defer file.Close()
	saved, err := unix.Dup(unix.Stderr)
	must(t, err)
	must(t, unix.Dup2(int(file.Fd()), unix.Stderr))
	defer func() { must(t, errors.Join(unix.Dup2(saved, unix.Stderr), unix.Close(saved))) }()
	f()
	text, err := io.ReadAll(io.NewSectionReader(file, 0, 1<<20))
	must(t, err)
	return string(text)
}

// runPTX loads a module and runs one block of its kernel.
func runPTX(t *testing.T, module string) (results [ptxThreads]uint64, err error) {
	g := openContext(t, "kernels=ptx")
	defer g.close()
	if g.module, err = cu.LoadData(module); err != nil {
		return results, err
	}
	data := g.malloc(8 * ptxThreads)
	if err = g.launch("test", 1, ptxThreads, 0, data); err != nil {
		if _, later := cu.MemAlloc(4); later != err {
			t.Errorf("the call after a fault: %v, want %v", later, err)
		}
		return results, err
	}
	defer g.free(data)
	err = cu.MemcpyDtoH(unsafe.Pointer(&results), data, 8*ptxThreads)
	return results, err
}

// checkRejected runs each body, which must fail with the error and with its report.
func checkRejected(t *testing.T, want error, reports map[string]string) {
	for body, words := range reports {
		var err error
		report := reportOf(t, func() { _, err = runPTX(t, kernelWith(body)) })
		if err != want || !strings.Contains(report, words) {
			t.Errorf("%s\nerror %v, report %q: want %v and %q", body, err, report, want, words)
		}
	}
}

// TestPTXFaults checks that each kind of fault is named and breaks the context.
func TestPTXFaults(t *testing.T) {
	const (
		write     = "st.shared.u32 [%own], 1;"
		nextLane  = "xor.b32 %r0, %own, 4; ld.shared.u32 %r1, [%r0];"
		nextWarp  = "and.b32 %r0, %own, 127; ld.shared.u32 %r1, [%r0];"
		startCopy = "cp.async.ca.shared.global [%own], [%data], 4, 4; cp.async.commit_group;"
		firstLane = "setp.eq.u32 %p, %thread, 0;"
		barriers  = "@%p bra A; bar.sync 0; ret; A: bar.sync 0;"
	)
	checkRejected(t, cu.IllegalAddress, map[string]string{
		"ld.global.u8 %r0, [%data+512];": "warp 0, ld.global.u8 in line 9: out-of-bounds read",
		"st.global.u32 [%data+-4], 0;":   "out-of-bounds write",
		"ld.global.u32 %r0, [%data+2];":  "misaligned read",
		"st.shared.u32 [%own+4], 0;":     "out-of-bounds access",
		"st.shared.u32 [%own+2], 0;":     "misaligned access",

		nextLane:                                 "before any thread has written it",
		write + nextLane:                         "race with another lane",
		write + "bar.warp.sync -1;" + nextWarp:   "race with another warp",
		write + "bar.sync 0;" + nextLane + write: "writes byte 0 of shared memory in a race",

		startCopy: "exits without a wait",
		startCopy + "cp.async.wait_group 1;" + nextLane: "before the wait for its cp.async",
		startCopy + "cp.async.wait_group 0;" + nextLane: "race with another lane",

		"bar.warp.sync 15;":                       "want all 32 lanes",
		firstLane + barriers:                      "lanes that have taken another path",
		"setp.lt.u32 %p, %thread, 32;" + barriers: "another warp waits",

		firstLane + "@%p ret; shfl.sync.idx.b32 %r0|%p, 1, 0, 31, -1;": "lane 0, which has exited",

		firstLane + "@%p ret; ldmatrix.sync.aligned.m8n8.x4.shared.b16 {%r0,%r1,%r2,%r3}, [tile];": "31 lanes take part",
	})
}
