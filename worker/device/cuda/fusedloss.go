//go:build cuda

package cuda

import (
	"math"

	"github.com/ringleader-dev/ringleader/worker/device"
	"github.com/ringleader-dev/ringleader/worker/device/cuda/internal/kernel"
)

// The numbers of kernels/hopper/fusedloss.cu.
const (
	fusedDim, fusedOwn, fusedStep = 256, 128, 96
	atomRows                      = 8
	rowWords, taskWords           = 4, 4 // of Row and Task
)

// mostPoolParts is the number of tasks among which a block of the pool divides the rows, so that a
// large shard fills a GPU. It decides the order of additions, so it is the same on every GPU.
const mostPoolParts = 8

// fusesLoss tells whether the kernels in kernels/hopper compute a loss.
func (o op) fusesLoss(a *device.AllAction) bool {
	return o.l.dev.hopper != nil && o.l.bf16 && a.Users.Cols <= fusedDim
}

// lossTasks describes a loss to the kernels in kernels/hopper. The lane keeps the lists' memory
// from call to call.
type lossTasks struct {
	rows          int // tokens with positives
	firstPositive int // the column behind the padded pool
	parts         int // of the gradient of the pool

	// token has the token of each row, and item the item of each column. Both end with padding, -1,
	// as far as a block or a step can reach.
	token, item []int32
	bands       []int32 // a Row for each element of token

	ofRows, ofColumns []int32 // Tasks
	// The rows of dv that belong to the positives of item n are list[starts[n]:starts[n+1]].
	starts, list []int32
}

// divide derives the tasks from validated arguments.
func (t *lossTasks) divide(a *device.AllAction, positive []int32) {
	t.firstPositive = roundUp(roundUp(a.Pool, fusedStep), fusedOwn)
	t.listRows(a)
	t.item = t.item[:0]
	for n := range a.Pool {
		t.item = append(t.item, int32(n))
	}
	t.item = append(padWith(t.item, t.firstPositive, -1), positive...)
	t.item = padWith(t.item, roundUp(len(t.item), fusedOwn)+fusedStep, -1)
	t.divideRows()
	t.divideColumns(a.Pool, len(positive))
	t.listPositives(a.Items.Rows, positive)
}

func padWith(list []int32, n int, padding int32) []int32 {
	for len(list) < n {
		list = append(list, padding)
	}
	return list
}

func (t *lossTasks) listRows(a *device.AllAction) {
	t.token, t.bands = t.token[:0], t.bands[:0]
	first := int32(t.firstPositive)
	for s := range a.Seg.Count() {
		for m := a.Seg.Host[s]; m < a.Seg.Host[s+1]; m++ {
			if a.Lo[m] != a.Hi[m] {
				t.token, t.bands = append(t.token, m), append(t.bands, int32(s), first+a.Lo[m], first+a.Hi[m], 0)
			}
		}
	}
	t.rows = len(t.token)
	t.token = padWith(t.token, roundUp(t.rows, fusedOwn)+fusedStep, -1)
	t.bands = padWith(t.bands, rowWords*len(t.token), 0)
}

// band returns the columns of a row's positives.
func (t *lossTasks) band(row int) (lo, hi int32) {
	return t.bands[rowWords*row+1], t.bands[rowWords*row+2]
}

// divideRows makes a task for each block of rows, with all columns between their positives.
func (t *lossTasks) divideRows() {
	t.ofRows = t.ofRows[:0]
	for own := 0; own < t.rows; own += fusedOwn {
		first, end := int32(math.MaxInt32), int32(0)
		for r := own; r < min(own+fusedOwn, t.rows); r++ {
			lo, hi := t.band(r)
			first, end = min(first, lo), max(end, hi)
		}
		t.ofRows = append(t.ofRows, int32(own), first/atomRows*atomRows, end, int32(own))
	}
}

// divideColumns makes the long tasks of the pool, and then the short ones of the positives, with
// all rows between those that have them. dv has firstPositive rows for each part, and then the
// positives.
func (t *lossTasks) divideColumns(pool, positives int) {
	t.ofColumns, t.parts = t.ofColumns[:0], 0
	length := roundUp(ceilDiv(t.rows, mostPoolParts), fusedStep)
	for first := 0; first < t.rows; first, t.parts = first+length, t.parts+1 {
		for own := 0; own < pool; own += fusedOwn {
			t.ofColumns = append(t.ofColumns, int32(own), int32(first), int32(min(first+length, t.rows)), int32(t.parts*t.firstPositive+own))
		}
	}
	ofPool := len(t.ofColumns)
	for j := 0; j < positives; j += fusedOwn {
		t.ofColumns = append(t.ofColumns, int32(t.firstPositive+j), 0, 0, int32(t.parts*t.firstPositive+j))
	}
	for r := range t.rows {
		lo, hi := t.band(r)
		for block := (int(lo) - t.firstPositive) / fusedOwn; block*fusedOwn < int(hi)-t.firstPositive; block++ {
			task := t.ofColumns[ofPool+taskWords*block:]
			if task[2] == 0 {
				task[1] = int32(r / atomRows * atomRows)
			}
			task[2] = int32(r + 1)
		}
	}
}

// listPositives sorts the positives by item, by counting.
func (t *lossTasks) listPositives(items int, positive []int32) {
	t.starts, t.list = padWith(t.starts[:0], items+2, 0), padWith(t.list[:0], len(positive), 0)
	for _, n := range positive {
		t.starts[n+2]++
	}
	for n := range items {
		t.starts[n+2] += t.starts[n+1]
	}
	for j, n := range positive { // starts[n+1] moves from the beginning of item n to its end
		t.list[t.starts[n+1]] = int32(t.parts*t.firstPositive + j)
		t.starts[n+1]++
	}
	t.starts = t.starts[:items+1]
}

// countScores returns the number of scores that a list of tasks computes.
func countScores(tasks []int32) (n int) {
	for ; len(tasks) > 0; tasks = tasks[taskWords:] {
		n += fusedOwn * roundUp(int(tasks[2]-tasks[1]), fusedStep)
	}
	return n
}

// fusedLoss is one call of the loss, with its scratch memory.
type fusedLoss struct {
	op
	a     *device.AllAction
	tasks *lossTasks

	token, item, bands, ofRows, ofColumns, starts, list device.I32
	u, v                                                device.Mat16
	loss, tau                                           device.F64
	// The columns' gradients reuse the memory of the rows' gradients, which have been read by then.
	mean, pull, dv, softmaxes device.F32
}

// queueFusedLosses is queueRowLosses for fusesLoss.
func (o op) queueFusedLosses(dUsers, dItems device.Mat, a *device.AllAction, positive []int32) (loss, tau device.F64) {
	f := &fusedLoss{op: o, a: a, tasks: &o.l.lossTasks}
	f.tasks.divide(a, positive)
	if f.tasks.rows < dUsers.Rows {
		o.queueClear(dUsers)
	}
	if f.tasks.rows == 0 {
		o.queueClear(dItems)
		return loss, tau
	}
	o.fitScratch(f.reserve)
	f.queueInput()
	f.queueRows(dUsers)
	if !dItems.IsZero() {
		f.queueColumns(dItems)
	}
	return f.loss.Slice(0, f.tasks.rows), f.tau
}

func (f *fusedLoss) lists() []listCopy {
	t := f.tasks
	return []listCopy{
		{&f.token, t.token}, {&f.item, t.item}, {&f.bands, t.bands}, {&f.ofRows, t.ofRows}, {&f.ofColumns, t.ofColumns},
		{&f.starts, t.starts}, {&f.list, t.list},
	}
}

func (f *fusedLoss) reserve(s *scratch) {
	t := f.tasks
	takeLists(s, f.lists())
	f.u = device.Matrix16(take[int16](s, len(t.token)*fusedDim), len(t.token), fusedDim)
	f.v = device.Matrix16(take[int16](s, len(t.item)*fusedDim), len(t.item), fusedDim)
	rows := roundUp(t.rows, fusedOwn)
	f.loss, f.tau, f.softmaxes = take[float64](s, rows), take[float64](s, t.rows), take[float32](s, 2*rows)
	ofRows, ofColumns := rows*fusedDim, (t.parts*t.firstPositive+roundUp(len(t.list), fusedOwn))*fusedDim
	results := take[float32](s, max(2*ofRows, ofColumns))
	f.mean, f.pull, f.dv = results.Slice(0, ofRows), results.Slice(ofRows, 2*ofRows), results.Slice(0, ofColumns)
}

func (f *fusedLoss) queueInput() {
	a := f.a
	f.uploadLists(f.lists())
	f.launch(vectorGrid(f.token.N), kernel.FusedLossWeights(f.bands, a.Weight, f.token, f.token.N))
	f.launch(grid{f.u.Rows / atomRows, 1}, kernel.FusedLossPack(f.u, chosenRows(a.Users, f.u.Rows), f.token, a.Users.Cols))
	f.launch(grid{f.v.Rows / atomRows, 1}, kernel.FusedLossPack(f.v, chosenRows(a.Items, f.v.Rows), f.item, a.Users.Cols))
}

func (f *fusedLoss) queueRows(dUsers device.Mat) {
	a, t := f.a, f.tasks
	blocks := len(t.ofRows) / taskWords
	scores := blocks*fusedOwn*roundUp(a.Pool, fusedStep) + countScores(t.ofRows)
	f.launch(grid{blocks, 1}, kernel.FusedLossRows(f.mean, f.pull, f.softmaxes, f.loss, f.ofRows, f.u, f.v, f.bands,
		a.PoolBias, a.PosBias, a.Mask, a.Pool, t.firstPositive, a.PosBias.N, a.InvTau,
	).WithShared(hopperShared).WithOperations(4*scores*fusedDim, 4*f.countNeeded()))
	f.launch(rowGrid(t.rows), kernel.FusedLossUsers(chosenRows(dUsers, t.rows), f.tau, f.mean, f.pull, f.softmaxes,
		chosenRows(a.Users, t.rows), f.token, t.rows, a.Users.Cols, a.InvTau))
}

func (f *fusedLoss) queueColumns(dItems device.Mat) {
	a, t := f.a, f.tasks
	f.launch(grid{len(t.ofColumns) / taskWords, 1}, kernel.FusedLossColumns(f.dv, f.ofColumns, f.u, f.v, f.bands, f.softmaxes,
		a.PoolBias, a.PosBias, a.Mask, a.Pool, t.firstPositive, a.PosBias.N, a.InvTau,
	).WithShared(hopperShared).WithOperations(4*countScores(t.ofColumns)*fusedDim, 2*f.countNeeded()))
	f.launch(grid{dItems.Rows, 1}, kernel.FusedLossItems(dItems, f.dv, f.starts, f.list, a.Pool, t.parts, t.firstPositive, dItems.Cols))
}

// countNeeded returns the multiplications that the definition needs for one product.
func (f *fusedLoss) countNeeded() int {
	scores := f.tasks.rows * f.a.Pool
	for r := range f.tasks.rows {
		lo, hi := f.tasks.band(r)
		scores += int(hi - lo)
	}
	return scores * f.a.Users.Cols
}
