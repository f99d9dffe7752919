// The kernel for processors that compute two AES rounds with one instruction.
#include "aegis.h"

#include <immintrin.h>

#define KERNEL aegis_crypt_vaes
#define TARGET __attribute__((target("avx2,vaes")))
#define INLINE TARGET static inline __attribute__((always_inline))

int aegis_has_vaes(void)
{
	__builtin_cpu_init();
	return __builtin_cpu_supports("avx2") && __builtin_cpu_supports("vaes");
}

typedef __m256i pair;

INLINE pair join(__m128i low, __m128i high) { return _mm256_set_m128i(high, low); }
INLINE pair load(const uint8_t *p) { return _mm256_loadu_si256((const void *)p); }
INLINE void store(uint8_t *p, pair x) { _mm256_storeu_si256((void *)p, x); }
INLINE pair both(const uint8_t *p) { return _mm256_broadcastsi128_si256(_mm_loadu_si128((const void *)p)); }
INLINE pair add(pair a, pair b) { return _mm256_xor_si256(a, b); }
INLINE pair and(pair a, pair b) { return _mm256_and_si256(a, b); }
INLINE pair aes_round(pair x, pair key) { return _mm256_aesenc_epi128(x, key); }
INLINE __m128i add_halves(pair x) { return _mm_xor_si128(_mm256_castsi256_si128(x), _mm256_extracti128_si256(x, 1)); }

#include "cipher.h"
