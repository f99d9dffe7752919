// The kernel for processors that compute one AES round with an instruction.
#include "aegis.h"

#include <immintrin.h>

#define KERNEL aegis_crypt_aesni
#define TARGET __attribute__((target("avx,aes")))
#define INLINE TARGET static inline __attribute__((always_inline))

int aegis_has_aesni(void)
{
	__builtin_cpu_init();
	return __builtin_cpu_supports("avx") && __builtin_cpu_supports("aes");
}

typedef struct {
	__m128i low, high;
} pair;

INLINE __m128i load_half(const uint8_t *p) { return _mm_loadu_si128((const void *)p); }

INLINE pair join(__m128i low, __m128i high) { return (pair){low, high}; }
INLINE pair load(const uint8_t *p) { return join(load_half(p), load_half(p + 16)); }
INLINE void store(uint8_t *p, pair x) { _mm_storeu_si128((void *)p, x.low), _mm_storeu_si128((void *)(p + 16), x.high); }
INLINE pair both(const uint8_t *p) { return join(load_half(p), load_half(p)); }
INLINE pair add(pair a, pair b) { return join(_mm_xor_si128(a.low, b.low), _mm_xor_si128(a.high, b.high)); }
INLINE pair and(pair a, pair b) { return join(_mm_and_si128(a.low, b.low), _mm_and_si128(a.high, b.high)); }
INLINE pair aes_round(pair x, pair key) { return join(_mm_aesenc_si128(x.low, key.low), _mm_aesenc_si128(x.high, key.high)); }
INLINE __m128i add_halves(pair x) { return _mm_xor_si128(x.low, x.high); }

#include "cipher.h"
