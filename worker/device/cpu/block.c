// The codecs exact16 and exact32: exact.ToBlocks and exact.FromBlocks, bit for bit. Scaling by a
// power of two is exact in float32 wherever the result matters. Values that become too large are
// not converted, and values that become subnormal are far below a half.
#include "kernels.h"
#include "scalar.h"

enum { BLOCK = 256, MIN_EXPONENT = -96, MAX_EXPONENT = 96 };

INLINE int64_t block_end(int64_t lo, int64_t n) { return lo + BLOCK < n ? lo + BLOCK : n; }

INLINE void cpu_raise_exponents_body(cpu_lane *l, uintptr_t exponents, uintptr_t x, int64_t n)
{
	(void)l;
	int8_t *e = (int8_t *)exponents;
	const uint32_t *p = (const uint32_t *)x;
	for (int64_t lo = 0; lo < n; lo += BLOCK) {
		int32_t largest = 0;
		for (int64_t i = lo; i < block_end(lo, n); i++) {
			int32_t size = (int32_t)(p[i] & 0x7FFFFFFF);
			largest = size > largest ? size : largest;
		}
		int32_t beyond = (largest >> 23) - 126;
		beyond = beyond < MIN_EXPONENT ? MIN_EXPONENT : beyond > MAX_EXPONENT ? MAX_EXPONENT : beyond;
		if (beyond > e[lo / BLOCK]) e[lo / BLOCK] = (int8_t)beyond;
	}
}
KERNEL_AS(void, , cpu_raise_exponents, (cpu_lane * l, uintptr_t exponents, uintptr_t x, int64_t n), l, exponents, x, n)

#define TWO23 8388608.0f // all floats from here on are integers

// float_power_of_two returns 2^e for e in -126..127.
INLINE float float_power_of_two(int e) { return float_of((uint32_t)(e + 127) << 23); }

// whole_word16 and whole_word32 round y to the nearest even integer modulo 2^16 or 2^32 if its
// magnitude, size, is below limit. Otherwise words of 16 bits are undefined, and words of 32 bits
// are 0.
INLINE uint32_t whole_word16(float y, float size, float limit)
{
	(void)size, (void)limit;
	return bits_of(y + ROUND_FLOAT) - bits_of(ROUND_FLOAT);
}

INLINE uint32_t whole_word32(float y, float size, float limit)
{
	float whole = select_float(size < TWO23, (size + TWO23) - TWO23, size);
	return (uint32_t)(int32_t)float_of((bits_of(whole) | (bits_of(y) & 0x80000000)) & -(uint32_t)(size < limit));
}

// TO_BLOCK converts one block. Loop counters have the size of an element, which helps
// vectorisation. The first loop adds all values. The second loop, which is rarely needed, subtracts
// the values that must not be added. Magnitudes compare like their bits, and NaN are above all
// other values.
#define TO_BLOCK(word, unsigned_word)                                                                                                  \
	INLINE void to_block_##word(unsigned_word *sum, const float *p, int32_t n, float scale, float limit, int64_t *bad)                 \
	{                                                                                                                                  \
		int32_t largest = 0, nan = 0, over = 0;                                                                                        \
		uint32_t added = 0;                                                                                                            \
		prefetch_next_page(p, BLOCK * sizeof *p), prefetch_next_page(sum, BLOCK * sizeof *sum);                                        \
		ELEMENTWISE                                                                                                                    \
		for (int32_t i = 0; i < n; i++) {                                                                                              \
			float y = p[i] * scale;                                                                                                    \
			int32_t size = (int32_t)(bits_of(y) & 0x7FFFFFFF);                                                                         \
			uint32_t k = whole_##word(y, float_of((uint32_t)size), limit);                                                             \
			sum[i] = (unsigned_word)(sum[i] + (unsigned_word)k);                                                                       \
			added += k;                                                                                                                \
			largest = size > largest ? size : largest;                                                                                 \
		}                                                                                                                              \
		if (largest >= (int32_t)bits_of(limit)) {                                                                                      \
			ELEMENTWISE                                                                                                                \
			for (int32_t i = 0; i < n; i++) {                                                                                          \
				float y = p[i] * scale, size = float_of(bits_of(y) & 0x7FFFFFFF);                                                      \
				int32_t good = size < limit, number = p[i] == p[i]; /* NaN is neither */                                               \
				uint32_t k = whole_##word(y, size, limit) & ~-(uint32_t)good;                                                          \
				sum[i] = (unsigned_word)(sum[i] - (unsigned_word)k);                                                                   \
				added -= k;                                                                                                            \
				nan += !number;                                                                                                        \
				over += number & !good;                                                                                                \
			}                                                                                                                          \
		}                                                                                                                              \
		bad[0] += nan;                                                                                                                 \
		bad[1] += over;                                                                                                                \
		bad[2] += added;                                                                                                               \
	}

typedef uint16_t word16;
typedef uint32_t word32;
TO_BLOCK(word16, word16)
TO_BLOCK(word32, word32)

#define TO_BLOCKS(name, word)                                                                                                          \
	INLINE void name##_body(cpu_lane *l, uintptr_t acc, uintptr_t x, int64_t n, uintptr_t exponents, int fraction, uintptr_t bad)      \
	{                                                                                                                                 \
		(void)l;                                                                                                                      \
		const int8_t *e = (const int8_t *)exponents;                                                                                  \
		/* 2^fraction - 1/2, or what is as good where floats have no halves */                                                        \
		float limit = fraction < 24 ? float_power_of_two(fraction) - 0.5f : float_power_of_two(fraction);                                                       \
		for (int64_t lo = 0; lo < n; lo += BLOCK)                                                                                     \
			to_block_##word((word *)acc + lo, (const float *)x + lo, (int32_t)(block_end(lo, n) - lo), float_power_of_two(fraction - e[lo / BLOCK]), \
				limit, (int64_t *)bad);                                                                                               \
	}                                                                                                                                 \
	KERNEL_AS(void, , name, (cpu_lane * l, uintptr_t acc, uintptr_t x, int64_t n, uintptr_t exponents, int fraction, uintptr_t bad), l, \
		acc, x, n, exponents, fraction, bad)

TO_BLOCKS(cpu_to_blocks16, word16)
TO_BLOCKS(cpu_to_blocks32, word32)

// float32_suffices reports whether a block can be converted in float32. The product of a word and a
// power of two loses nothing beyond the conversion of 32-bit words to float, unless it is subnormal
// or infinite. This is the case if the divisor is a power of two.
INLINE int float32_suffices(double scale) { return (bits_of_double(scale) & 0xFFFFFFFFFFFFFull) == 0 && scale >= 0x1p-126 && scale <= 0x1p96; }

#define FROM_BLOCKS(name, word)                                                                                                        \
	INLINE void name##_body(cpu_lane *l, uintptr_t x, uintptr_t acc, int64_t n, uintptr_t exponents, int fraction, double divisor)     \
	{                                                                                                                                  \
		(void)l;                                                                                                                       \
		const int8_t *e = (const int8_t *)exponents;                                                                                   \
		float *d = (float *)x;                                                                                                        \
		for (int64_t lo = 0; lo < n; lo += BLOCK) {                                                                                    \
			double scale = double_of((uint64_t)(e[lo / BLOCK] - fraction + 1023) << 52) / divisor;                                     \
			float power_of_two = (float)scale, *to = d + lo;                                                                          \
			const word *p = (const word *)acc + lo;                                                                                    \
			int32_t length = (int32_t)(block_end(lo, n) - lo);                                                                         \
			prefetch_next_page(p, BLOCK * sizeof *p), prefetch_next_page(to, BLOCK * sizeof *to);                                      \
			if (float32_suffices(scale)) {                                                                                                       \
				ELEMENTWISE                                                                                                            \
				for (int32_t i = 0; i < length; i++) to[i] = (float)p[i] * power_of_two;                                               \
			} else {                                                                                                                   \
				ELEMENTWISE                                                                                                            \
				for (int32_t i = 0; i < length; i++) to[i] = (float)((double)p[i] * scale);                                            \
			}                                                                                                                          \
		}                                                                                                                              \
	}                                                                                                                                  \
	KERNEL_AS(void, , name, (cpu_lane * l, uintptr_t x, uintptr_t acc, int64_t n, uintptr_t exponents, int fraction, double divisor), l, \
		x, acc, n, exponents, fraction, divisor)

FROM_BLOCKS(cpu_from_blocks16, int16_t)
FROM_BLOCKS(cpu_from_blocks32, int32_t)
