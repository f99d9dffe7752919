package bench

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"

	"github.com/ringleader-dev/ringleader/worker/device"
)

// lossInvTau is 1/temperature at the start of training.
const lossInvTau = 10

// lossProblem has the inputs of a shard's loss on the host. Embeddings are random. Positives are
// drawn from all items, of which the pool has two thirds.
type lossProblem struct {
	positions, targets, pool, items, dim int

	u, v                      []float32 // embeddings of tokens and of items, all of length 1
	poolBias, posBias, weight []float32
	offsets, positive, lo, hi []int32
	// a bit for each user and item of the pool: the item is a positive of the user
	mask []uint32
}

func newLossProblem(seed uint64, users, positions, targets, pool, dim int) *lossProblem {
	rng := rand.New(rand.NewPCG(seed, 3))
	p := &lossProblem{positions: positions, targets: targets, pool: pool, items: pool + (pool+1)/2, dim: dim, offsets: []int32{0}}
	p.u, p.v = unitRows(rng, users*positions, dim), unitRows(rng, p.items, dim)
	p.poolBias = randomNormals(rng, pool)
	words := (pool + 31) / 32
	p.mask = make([]uint32, users*words)
	for user := range users {
		first := int32(len(p.positive))
		for range positions + targets - 1 {
			item := rng.Int32N(int32(p.items))
			p.positive = append(p.positive, item)
			if int(item) < pool {
				p.mask[user*words+int(item)/32] |= 1 << (item % 32)
			}
		}
		for m := range int32(positions) {
			p.lo, p.hi = append(p.lo, first+m), append(p.hi, first+m+int32(targets))
			p.weight = append(p.weight, 1/float32(positions*targets))
		}
		p.offsets = append(p.offsets, int32((user+1)*positions))
	}
	p.posBias = randomNormals(rng, len(p.positive))
	return p
}

// unitRows draws rows of length 1.
func unitRows(rng *rand.Rand, rows, cols int) []float32 {
	x := randomNormals(rng, rows*cols)
	for r := range rows {
		row := x[r*cols : (r+1)*cols]
		norm := math.Sqrt(dot64(row, row))
		for i := range row {
			row[i] = float32(float64(row[i]) / norm)
		}
	}
	return x
}

func dot64(a, b []float32) (sum float64) {
	for i := range a {
		sum += float64(a[i]) * float64(b[i])
	}
	return sum
}

func (p *lossProblem) tokenRow(m int) []float32 { return p.u[m*p.dim : (m+1)*p.dim] }
func (p *lossProblem) itemRow(i int) []float32  { return p.v[i*p.dim : (i+1)*p.dim] }

// isMasked tells whether item n of the pool is a positive of the user of token m.
func (p *lossProblem) isMasked(m, n int) bool {
	return p.mask[m/p.positions*((p.pool+31)/32)+n/32]>>(n%32)&1 != 0
}

// addTokenLoss computes the loss of token m in float64, by recommender/model/DESIGN.md section 3.
// Its gradient is added to du, and the gradients of all items to the rows of di unless di
// is nil.
func (p *lossProblem) addTokenLoss(m int, du, di []float64) (loss float64) {
	scores, highest := make([]float64, p.pool), math.Inf(-1)
	for n := range scores {
		if scores[n] = math.Inf(-1); !p.isMasked(m, n) {
			scores[n] = lossInvTau*dot64(p.tokenRow(m), p.itemRow(n)) + float64(p.poolBias[n])
		}
		highest = max(highest, scores[n])
	}
	if math.IsInf(highest, -1) {
		return 0 // without a negative, the positive has probability 1
	}
	var sum, g float64
	for _, s := range scores {
		sum += math.Exp(s - highest)
	}
	z := highest + math.Log(sum)
	addGradient := func(item int, factor float64) {
		for i, x := range p.itemRow(item) {
			du[i] += factor * float64(x)
		}
		if di != nil {
			for i, x := range p.tokenRow(m) {
				di[item*p.dim+i] += factor * float64(x)
			}
		}
	}
	for j := p.lo[m]; j < p.hi[m]; j++ {
		item := int(p.positive[j])
		margin := z - lossInvTau*dot64(p.tokenRow(m), p.itemRow(item)) - float64(p.posBias[j])
		r := float64(p.weight[m]) / (1 + math.Exp(-margin))
		loss += float64(p.weight[m]) * (max(margin, 0) + math.Log1p(math.Exp(-math.Abs(margin))))
		g += r
		addGradient(item, -lossInvTau*r)
	}
	for n, s := range scores {
		if s > math.Inf(-1) {
			addGradient(n, lossInvTau*g*math.Exp(s-z))
		}
	}
	return loss
}

// LossErrors are the largest deviations from float64, relative to the largest element.
type LossErrors struct {
	Loss  float64 `json:"loss"`
	Users float64 `json:"users"` // the gradient of tokens
	Items float64 `json:"items"` // the gradient of items
	// Balance compares three sums that are equal because scores are bilinear: of <u, dL/du>, of
	// <v, dL/dv>, and -dL/dlog tau.
	Balance float64 `json:"balance"`
}

func (e LossErrors) String() string {
	return fmt.Sprintf("loss %.1e, users %.1e, items %.1e, balance %.1e", e.Loss, e.Users, e.Items, e.Balance)
}

func (e LossErrors) largestError() float64 { return max(e.Loss, e.Users, e.Items, e.Balance) }

func (e LossErrors) maxErrors(o LossErrors) LossErrors {
	return LossErrors{max(e.Loss, o.Loss), max(e.Users, o.Users), max(e.Items, o.Items), max(e.Balance, o.Balance)}
}

// checkSmallProblem compares all results of a small problem with float64.
func (o *LossOptions) checkSmallProblem(dev device.Device) (e LossErrors, err error) {
	p := newLossProblem(7, 3, min(o.Positions, 37), min(o.Targets, 5), min(o.Pool, 300), o.Dim)
	s, err := openLossShard(dev, p, o.DType)
	if err != nil {
		return e, err
	}
	defer func() { err = errors.Join(err, s.close()) }()
	if err := s.computeLoss(); err != nil {
		return e, err
	}
	if e, err = s.sampleErrors(); err != nil {
		return e, err
	}
	loss, du, di := 0., make([]float64, len(p.u)), make([]float64, len(p.v))
	for m := range p.weight {
		loss += p.addTokenLoss(m, du[m*p.dim:(m+1)*p.dim], di)
	}
	out, gotDu, gotDi := downloadBuffer(s, s.out), downloadBuffer(s, s.du.Data), downloadBuffer(s, s.di.Data)
	if err := s.lane.Sync(); err != nil {
		return e, err
	}
	e.Loss = math.Abs(out[0]-loss) / loss
	e.Users, e.Items = largestDeviation(gotDu, du), largestDeviation(gotDi, di)
	return e, nil
}

// sampledTokens is the number of tokens that sampleErrors compares. The tokens are spread over the
// problem, to find a block of a kernel's grid that is wrong as a whole.
const sampledTokens = 16

// sampleErrors compares the gradients of some tokens with float64, and checks LossErrors.Balance.
func (s *lossShard) sampleErrors() (e LossErrors, err error) {
	out, du, di := downloadBuffer(s, s.out), downloadBuffer(s, s.du.Data), downloadBuffer(s, s.di.Data)
	if err := s.lane.Sync(); err != nil {
		return e, err
	}
	var got []float32
	var want []float64
	for i := range sampledTokens {
		m := i * (len(s.weight) - 1) / (sampledTokens - 1)
		row := make([]float64, s.dim)
		s.addTokenLoss(m, row, nil)
		got, want = append(got, du[m*s.dim:(m+1)*s.dim]...), append(want, row...)
	}
	e.Users = largestDeviation(got, want)
	var users, items, size float64
	for m := range s.weight {
		x := dot64(s.tokenRow(m), du[m*s.dim:(m+1)*s.dim])
		users, size = users+x, size+math.Abs(x)
	}
	for i := range s.items {
		items += dot64(s.itemRow(i), di[i*s.dim:(i+1)*s.dim])
	}
	e.Balance = max(math.Abs(users-items), math.Abs(users+out[1])) / size
	return e, nil
}

// largestDeviation returns the largest difference, relative to the largest wanted element. A NaN
// among the elements gives NaN.
func largestDeviation(got []float32, want []float64) float64 {
	var worst, largest float64
	for i, w := range want {
		worst, largest = max(worst, math.Abs(float64(got[i])-w)), max(largest, math.Abs(w))
	}
	return worst / largest
}
