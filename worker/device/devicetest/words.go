package devicetest

import "github.com/ringleader-dev/ringleader/worker/device"

func testAddWords(e *env) {
	for _, n := range []int{0, 1, 255, 1003} {
		checkAddWords[int16](e, n)
		checkAddWords[int32](e, n)
		checkAddWords[int64](e, n)
	}
}

func checkAddWords[W int16 | int32 | int64](e *env, n int) {
	a, b, want := make([]W, n), make([]W, n), make([]W, n)
	for i := range want {
		a[i], b[i] = W(e.rng.Uint64()), W(e.rng.Uint64())
		want[i] = a[i] + b[i]
	}
	dst, src := newBuf(e, a), newBuf(e, b)
	device.AddWords(e.lane, dst.Addr, src.Addr, n, device.Buf[W]{N: 1}.Bytes())
	wantSame(e, "sum", readBuf(e, dst), want)
	wantSame(e, "addend", readBuf(e, src), b)
}
