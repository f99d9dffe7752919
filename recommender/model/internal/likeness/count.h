// The match counts for vectors of any width, with a candidate in each element. The file of an
// instruction set defines TARGET, LANES and the function's name COUNT, and then includes this one.
//
// See likeness.go, which defines every operation and its order. No multiply-add is fused, because
// -std=c23 disables contraction.
#include "fast.h"

#define VECTOR(type, name, bytes)                                                                  \
  typedef type name __attribute__((vector_size(bytes), aligned(4), may_alias))
VECTOR(float, floats, 4 * LANES);
VECTOR(int32_t, ints, 4 * LANES);
VECTOR(float, half_floats, 2 * LANES);
VECTOR(double, doubles, 4 * LANES);
VECTOR(uint64_t, words, 4 * LANES);

#define INLINE TARGET static inline __attribute__((always_inline))
#define UNROLL _Pragma("GCC unroll 12")

enum { RANGES = 7, SAME_INTEREST = RANGES, SAME_ITEM, LIKENESSES, WEIGHTS = 4, ACTIONS = 64 };

// multiply_two writes ieee.DotProduct of each candidate with a and with b. Two products at a time
// keep the processor's adders busy.
INLINE void multiply_two(floats *out, const floats *columns, const float *a, const float *b,
                         int64_t dim) {
  floats sums[2][4] = {0};
  int64_t c = 0;
  for (; c + 4 <= dim; c += 4) {
    UNROLL for (int k = 0; k < 4; k++) {
      sums[0][k] += columns[c + k] * a[c + k];
      sums[1][k] += columns[c + k] * b[c + k];
    }
  }
  for (; c < dim; c++) {
    sums[0][0] += columns[c] * a[c];
    sums[1][0] += columns[c] * b[c];
  }
  UNROLL for (int i = 0; i < 2; i++) out[i] = (sums[i][0] + sums[i][1]) + (sums[i][2] + sums[i][3]);
}

// take_half_logs replaces the counts of a likeness with float32(ieee.Log(1 + count) / 2). A count
// of 0 gives 0. The series of all counts advance together, because each is one long chain.
INLINE void take_half_logs(half_floats *counts) {
  enum { N = 2 * WEIGHTS };
  doubles e[N], s[N], z[N], sum[N] = {0};
  UNROLL for (int i = 0; i < N; i++) {
    // math.Frexp. With the bits of 2^52 in front, the biased exponent becomes a double.
    words bits = (words)(1 + __builtin_convertvector(counts[i], doubles));
    words f = (bits & 0x000FFFFFFFFFFFFF) | 0x3FE0000000000000;
    words is_small = (words)((doubles)f < 0.70710678118654752440) & 1;
    f += is_small << 52;
    e[i] = (doubles)(((bits >> 52) - is_small) | 0x4330000000000000) - (0x1p52 + 1022);
    s[i] = ((doubles)f - 1) / ((doubles)f + 1);
    z[i] = s[i] * s[i];
  }
  UNROLL for (int k = 11; k >= 0; k--) {
    UNROLL for (int i = 0; i < N; i++) sum[i] = sum[i] * z[i] + 1.0 / (2 * k + 1);
  }
  UNROLL for (int i = 0; i < N; i++) {
    doubles log = e[i] * 6.93147180369123816490e-01 +
                  (2 * (s[i] * sum[i]) + e[i] * 1.90821492927058770002e-10);
    counts[i] = __builtin_convertvector(log / 2, half_floats);
  }
}

// Where the Go code skips a likeness, this code adds 0, which changes no bit of a count.
TARGET void COUNT(LIKENESS_COUNT_PARAMETERS) {
  floats *columns = (floats *)scratch;
  const floats one = (floats){0} + 1;
  for (int64_t first = 0; first < count; first += LANES) {
    // The last group is filled up with its first candidate.
    int size = count - first < LANES ? count - first : LANES;
    ints own_item = {0}, own_interest = {0};
    for (int i = 0; i < LANES; i++) {
      int32_t item = candidates[first + (i < size ? i : 0)];
      own_item[i] = item;
      own_interest[i] = interest[item];
      for (int64_t c = 0; c < dim; c++) scratch[c * LANES + i] = unit[item * dim + c];
    }
    floats counts[LIKENESSES][WEIGHTS] = {0};
    for (int64_t from = 0; from < actions; from += ACTIONS) {
      const int32_t *items = past + from;
      int n = actions - from < ACTIONS ? actions - from : ACTIONS;
      floats cosines[ACTIONS];
      for (int i = 0; i < n; i += 2) {
        multiply_two(cosines + i, columns, unit + items[i] * dim,
                     unit + items[i + 1 < n ? i + 1 : i] * dim, dim);
      }
      UNROLL for (int k = 0; k < LIKENESSES; k++) {
        floats sums[WEIGHTS];
        UNROLL for (int j = 0; j < WEIGHTS; j++) sums[j] = counts[k][j];
        for (int i = 0; i < n; i++) {
          floats share = one;
          ints is_alike;
          if (k < RANGES) {
            share = 1 - (floats)((ints)(cosines[i] - centres[k]) & 0x7FFFFFFF) / widths[k];
            is_alike = share > 0;
          } else {
            is_alike =
                k == SAME_INTEREST ? own_interest == interest[items[i]] : own_item == items[i];
          }
          share = (floats)((ints)share & is_alike);
          UNROLL for (int j = 0; j < WEIGHTS; j++) sums[j] +=
              share * weights[(from + i) * WEIGHTS + j];
        }
        UNROLL for (int j = 0; j < WEIGHTS; j++) counts[k][j] = sums[j];
      }
    }
    for (int k = 0; k < LIKENESSES; k++) take_half_logs((half_floats *)counts[k]);
    for (int i = 0; i < size; i++) {
      for (int k = 0; k < LIKENESSES * WEIGHTS; k++)
        out[(first + i) * stride + k] = counts[k / WEIGHTS][k % WEIGHTS][i];
    }
  }
}
