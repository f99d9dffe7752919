// Package ieee has functions that give the same bits on every machine, as initial parameters, the
// temperature and the learning rate need them. They use only correctly rounded operations, and
// convert every product, so that the compiler does not fuse it with an addition. Package math does
// not promise this: its Exp uses fused operations where the machine has them.
package ieee

import (
	"math"
)

const ln2Low = 1.90821492927058770002e-10 // of ln 2; the high part below has 21 trailing zero bits
const ln2High = 6.93147180369123816490e-01

// Log returns the natural logarithm of a positive, normal number, within 1e-15 relative.
func Log(x float64) float64 {
	l := beginLog(x)
	for k := logTerms - 1; k >= 0; k-- {
		l.addTerm(logCoefficient(k))
	}
	return l.result()
}

// logSeries is the logarithm of f*2^e, with log f = 2 atanh s = 2s (1 + z/3 + z^2/5 + ...), z = s^2
// and |s| <= .172. Its terms are added from the last to the first.
type logSeries struct{ e, s, z, sum float64 }

const logTerms = 12

func beginLog(x float64) logSeries {
	f, e := math.Frexp(x)
	if f < math.Sqrt2/2 {
		f, e = f*2, e-1
	}
	s := (f - 1) / (f + 1)
	return logSeries{e: float64(e), s: s, z: float64(s * s)}
}

func logCoefficient(k int) float64 { return 1 / float64(2*k+1) }

func (l *logSeries) addTerm(coefficient float64) { l.sum = float64(l.sum*l.z) + coefficient }

func (l *logSeries) result() float64 {
	return float64(l.e*ln2High) + (float64(2*float64(l.s*l.sum)) + float64(l.e*ln2Low))
}

// Exp returns e^x, within 1e-15 relative.
func Exp(x float64) float64 {
	if !(x > -700 && x < 700) {
		if x >= 700 {
			return math.Inf(1)
		}
		return x * 0 // 0, or NaN of NaN
	}
	k := math.RoundToEven(x / math.Ln2)
	r := (x - float64(k*ln2High)) - float64(k*ln2Low) // |r| <= .347
	p := 1.0
	for n := 16; n >= 1; n-- {
		p = float64(float64(p*r)/float64(n)) + 1
	}
	return math.Ldexp(p, int(k))
}

// CosTurn returns the cosine of an angle of turns full circles, 0 <= turns <= 1, within 1e-15.
func CosTurn(turns float64) float64 {
	c := beginCosine(turns)
	for k := cosineTerms - 1; k >= 0; k-- {
		c.addTerm(k)
	}
	return c.result()
}

// cosineSeries is factor * (1 - z/(n(n-1)) + z^2/((n+2)(n+1)n(n-1)) - ...) with z = x^2 <= .62. The
// sum is cos x for n = 2, and sin x / x for n = 3. Its terms are added from the last to the first.
type cosineSeries struct {
	factor, z, sum float64
	n              int
}

const cosineTerms = 9

func beginCosine(turns float64) cosineSeries {
	sign := 1.0
	if turns > .5 {
		turns = 1 - turns
	}
	if turns > .25 {
		sign, turns = -1, .5-turns
	}
	if turns > .125 {
		x := float64(2 * math.Pi * (.25 - turns))
		return cosineSeries{float64(sign * x), float64(x * x), 1, 3}
	}
	x := float64(2 * math.Pi * turns)
	return cosineSeries{sign, float64(x * x), 1, 2}
}

func (c *cosineSeries) addTerm(k int) {
	n := c.n + 2*k
	c.sum = 1 - float64(float64(c.sum*c.z)/float64(n*(n-1)))
}

func (c *cosineSeries) result() float64 { return float64(c.factor * c.sum) }
