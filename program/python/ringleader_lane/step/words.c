// Converts gradients to words and adds them to a lane's sum. The Go package exact defines each bit
// (ToBlocks, SplitOutlier, RaiseExponents, ToFixed), so this file is outside of the numerics class.
// scripts/words-library.sh compiles it, and words.py calls it.
#include <stdint.h>
#include <string.h>

#if defined(__x86_64__)
#include <immintrin.h>
#endif

#define INLINE static inline __attribute__((always_inline))

enum { BLOCK = 256, MAX_EXPONENT = 96, FIXED_FRACTION = 48 };
enum { PLAIN, AVX2 };
enum { ADD, STORE, DRAIN }; // STORE takes the words for 0. DRAIN adds, and sets the gradient to 0.

// Sum in words.py has the same fields.
typedef struct {
	void *words;
	const int8_t *exponents; // by block; unused by exact64, like the next field
	int8_t *seen;            // by block: the exponent of the largest element so far
	uint64_t *totals;        // by bucket: of all words that were added
	int32_t *slots;          // by block: 1 + its place in carries; 0: it has none
	int32_t *carries;        // BLOCK for each of the outgrown blocks, in the order in which they came
	int64_t outgrown;
	int64_t bucket;        // elements; whole blocks
	int64_t nan, overflow; // the first such element of the shard; -1: none
	int32_t bytes;         // of a word: 2, 4 or 8
	int32_t fraction;
	float limit; // of exact64
	int32_t isa;
} sum;

INLINE uint32_t bits_of(float x) { uint32_t u; memcpy(&u, &x, sizeof u); return u; }
INLINE float float_of(uint32_t u) { float x; memcpy(&x, &u, sizeof x); return x; }
INLINE uint32_t magnitude_of(float x) { return bits_of(x) & 0x7FFFFFFF; }
INLINE float power_of_two(int e) { return float_of((uint32_t)(127 + e) << 23); }

// round_even rounds to the nearest integer, ties to even. From 2^23 on, each float is an integer.
INLINE float round_even(float y)
{
	uint32_t is_small = -(uint32_t)((int32_t)magnitude_of(y) < 0x4B000000);
	float shift = float_of(((bits_of(y) & 0x80000000) | 0x4B000000) & is_small);
	return (y + shift) - shift;
}

// Each CONVERT function adds n elements that all fit, and returns the total of their words. The
// worker compares only 32 bits of the totals of narrow words.
#define CONVERT(name, word, total_type)                                                          \
	INLINE uint64_t name(word *restrict w, const float *restrict x, int n, float scale, int store) \
	{                                                                                            \
		total_type total = 0;                                                                    \
		for (int i = 0; i < n; i++) {                                                            \
			word k = (word)round_even(x[i] * scale);                                             \
			w[i] = store ? k : (word)(w[i] + k);                                                 \
			total += (total_type)k;                                                              \
		}                                                                                        \
		return total;                                                                            \
	}
CONVERT(convert16, int16_t, uint32_t)
CONVERT(convert32, int32_t, uint32_t)
CONVERT(convert64, int64_t, uint64_t)

// raise_exponent records the largest magnitude of a block, which has these bits.
INLINE void raise_exponent(sum *s, int64_t block, int32_t bits)
{
	int seen = (bits >> 23) - 126;
	if (seen > s->seen[block]) s->seen[block] = (int8_t)(seen < MAX_EXPONENT ? seen : MAX_EXPONENT);
}

static void mark_unfit(sum *s, float x, int64_t at)
{
	int64_t *first = x != x ? &s->nan : &s->overflow;
	if (*first < 0 || at < *first) *first = at;
}

// mark_block records the elements of a block that cannot be added, since they reach limit.
static void mark_block(sum *s, const float *x, int64_t at, int n, double limit)
{
	for (int i = 0; i < n; i++)
		if (!(float_of(magnitude_of(x[i])) < limit)) mark_unfit(s, x[i], at + i);
}

// add_outgrown adds elements of a block of narrow words, of which some need a carry.
static uint64_t add_outgrown(sum *s, const float *x, int64_t at, int n, float scale)
{
	int32_t *slot = &s->slots[at / BLOCK];
	if (!*slot) {
		memset(s->carries + s->outgrown * BLOCK, 0, BLOCK * sizeof(int32_t));
		*slot = (int32_t)++s->outgrown;
	}
	int32_t *carries = s->carries + (int64_t)(*slot - 1) * BLOCK + at % BLOCK;
	int64_t unit = (int64_t)1 << s->fraction;
	uint64_t total = 0;
	for (int i = 0; i < n; i++) {
		float y = x[i] * scale;
		int64_t word = (int64_t)round_even(y);
		if (float_of(magnitude_of(y)) >= (double)unit - 0.5) {
			int64_t carry = (word + unit / 2) >> s->fraction;
			carries[i] += (int32_t)carry;
			word -= carry * unit;
		}
		if (s->bytes == 2) ((uint16_t *)s->words)[at + i] += (uint16_t)word;
		else ((uint32_t *)s->words)[at + i] += (uint32_t)word;
		total += (uint64_t)word;
	}
	return total;
}

// add_block adds n elements that lie in one block, and returns the total of their words. If one of
// them cannot be added, none is: the step does not use such a sum.
INLINE uint64_t add_block(sum *s, const float *x, int64_t at, int n, int store)
{
	int32_t bits = 0; // the bits of magnitudes have their order, and NaN is larger
	for (int i = 0; i < n; i++) bits = (int32_t)magnitude_of(x[i]) > bits ? (int32_t)magnitude_of(x[i]) : bits;
	if (!bits && !store) return 0;
	double largest = float_of((uint32_t)bits), limit = s->limit;
	char *words = (char *)s->words + at * s->bytes;
	float scale = power_of_two(FIXED_FRACTION);
	if (s->bytes == 8) {
		if (largest < limit) return convert64((int64_t *)words, x, n, scale, store);
	} else {
		raise_exponent(s, at / BLOCK, bits);
		double unit = (double)((int64_t)1 << s->fraction);
		scale = power_of_two(s->fraction - s->exponents[at / BLOCK]);
		if (largest * scale < unit - 0.5)
			return s->bytes == 4 ? convert32((int32_t *)words, x, n, scale, store) : convert16((int16_t *)words, x, n, scale, store);
		limit = unit * unit / 2 / scale;
	}
	if (store) memset(words, 0, (size_t)n * (size_t)s->bytes);
	if (largest < limit) return add_outgrown(s, x, at, n, scale);
	if (bits > 0x7F800000 || s->overflow < 0 || at < s->overflow) mark_block(s, x, at, n, limit);
	return 0;
}

#if defined(__x86_64__)
// prefetch loads the line that lies a page ahead. The processor's own prefetcher stops at the end
// of each page. The address may be invalid.
INLINE void prefetch(const void *p) { __builtin_prefetch((const void *)((uintptr_t)p + 4096)); }

// add_usual_blocks is add_block for whole blocks of exact32 that fit, which is nearly all work. It
// stops before any other block, and returns the number of elements that it has added.
__attribute__((target("avx2"))) static int64_t add_usual_blocks(sum *s, float *x, int64_t at, int64_t n, int mode, uint64_t *total)
{
	__m256i sums = {0}, mask = _mm256_set1_epi32(0x7FFFFFFF);
	double limit = (double)((int64_t)1 << s->fraction) - 0.5;
	int64_t done = 0;
	for (; done + BLOCK <= n; done += BLOCK, x += BLOCK) {
		int64_t block = (at + done) / BLOCK;
		int32_t *words = (int32_t *)s->words + block * BLOCK;
		__m256i a = {0}, b = {0};
		for (int i = 0; i < BLOCK; i += 16) {
			a = _mm256_max_epi32(a, (__m256i)_mm256_loadu_ps(x + i) & mask);
			b = _mm256_max_epi32(b, (__m256i)_mm256_loadu_ps(x + i + 8) & mask);
		}
		a = _mm256_max_epi32(a, b);
		__m128i half = _mm_max_epi32(_mm256_castsi256_si128(a), _mm256_extracti128_si256(a, 1));
		half = _mm_max_epi32(half, _mm_shuffle_epi32(half, 0x4E));
		int32_t bits = _mm_cvtsi128_si32(_mm_max_epi32(half, _mm_shuffle_epi32(half, 0xB1)));
		if (!bits && mode != STORE) continue;
		float scale = power_of_two(s->fraction - s->exponents[block]);
		if (!((double)float_of((uint32_t)bits) * scale < limit)) break;
		raise_exponent(s, block, bits);
		for (int i = 0; i < BLOCK; i += 8) {
			if (i % 16 == 0) prefetch(words + i), prefetch(x + i);
			__m256i k = _mm256_cvtps_epi32(_mm256_loadu_ps(x + i) * scale), *w = (__m256i *)(words + i);
			sums = _mm256_add_epi32(sums, k);
			_mm256_storeu_si256(w, mode == STORE ? k : _mm256_add_epi32(k, _mm256_loadu_si256(w)));
			if (mode == DRAIN) _mm256_storeu_ps(x + i, _mm256_setzero_ps());
		}
	}
	for (int i = 0; i < 8; i++) *total += ((__v8su)sums)[i];
	return done;
}
#else
#define add_usual_blocks(...) 0
#endif

INLINE void add_blocks(sum *s, float *x, int64_t at, int64_t count, int mode, int isa)
{
	for (int64_t end = at + count; at < end;) {
		int64_t bucket = at / s->bucket, stop = (bucket + 1) * s->bucket < end ? (bucket + 1) * s->bucket : end;
		uint64_t total = 0;
		for (int64_t n; at < stop; at += n, x += n) {
			if (isa == AVX2 && s->bytes == 4 && at % BLOCK == 0 && (n = add_usual_blocks(s, x, at, stop - at, mode, &total))) continue;
			n = BLOCK - at % BLOCK < stop - at ? BLOCK - at % BLOCK : stop - at;
			total += add_block(s, x, at, (int)n, mode == STORE);
			if (mode == DRAIN) memset(x, 0, (size_t)n * sizeof *x);
		}
		s->totals[bucket] += total;
	}
}

#if defined(__x86_64__)
__attribute__((target("avx2"))) static void add_avx2(sum *s, float *x, int64_t at, int64_t n, int mode)
{
	add_blocks(s, x, at, n, mode, AVX2);
}
#endif

// best_isa returns the widest instruction set of this processor. All sets compute the same bits.
int best_isa(void)
{
#if defined(__x86_64__)
	__builtin_cpu_init();
	if (__builtin_cpu_supports("avx2")) return AVX2;
#endif
	return PLAIN;
}

// add_range adds the n elements of x to the words from at on.
void add_range(sum *s, float *x, int64_t at, int64_t n, int mode)
{
#if defined(__x86_64__)
	if (s->isa != PLAIN) {
		add_avx2(s, x, at, n, mode);
		return;
	}
#endif
	add_blocks(s, x, at, n, mode, PLAIN);
}

// add_rows adds count rows of x to those rows of a matrix whose words begin at at.
void add_rows(sum *s, float *x, int64_t at, int64_t width, const int64_t *rows, int64_t count)
{
	for (int64_t i = 0; i < count; i++) add_range(s, x + i * width, at + rows[i] * width, width, ADD);
}

// load_acquire copies n numbers that another process stores atomically. Afterwards, this thread also
// sees what that process wrote before them. Plain loads guarantee that on x86-64, but not on arm64.
void load_acquire(int64_t *to, const int64_t *from, int64_t n)
{
	for (int64_t i = 0; i < n; i++) to[i] = __atomic_load_n(&from[i], __ATOMIC_ACQUIRE);
}
