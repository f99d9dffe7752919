// AEGIS-128X2 (draft-irtf-cfrg-aegis-aead, section "Parallel Modes"): two states of AEGIS-128L, one
// in each half of a pair of AES blocks. No branch and no address depends on a key or on data.
//
// The file that includes this one defines the type pair, its operations, and KERNEL, the name of
// the function.
#include <string.h>

enum { BLOCKS = 8 /* of a state */, HALF = 32, RATE = 2 * HALF /* bytes that an update absorbs */ };

enum { AHEAD = 2048 }; // bytes: the distance of prefetches, since frames are larger than a core's cache

static const uint8_t C0[16] = {0x00, 0x01, 0x01, 0x02, 0x03, 0x05, 0x08, 0x0D, 0x15, 0x22, 0x37, 0x59, 0x90, 0xE9, 0x79, 0x62};
static const uint8_t C1[16] = {0xDB, 0x3D, 0x18, 0x55, 0x6D, 0xC2, 0x2F, 0xF1, 0x20, 0x11, 0x31, 0x42, 0x73, 0xB5, 0x28, 0xDD};

INLINE void update(pair v[BLOCKS], pair m0, pair m1)
{
	pair last = v[7];
	v[7] = aes_round(v[6], v[7]);
	v[6] = aes_round(v[5], v[6]);
	v[5] = aes_round(v[4], v[5]);
	v[4] = aes_round(v[3], add(v[4], m1));
	v[3] = aes_round(v[2], v[3]);
	v[2] = aes_round(v[1], v[2]);
	v[1] = aes_round(v[0], v[1]);
	v[0] = aes_round(last, add(v[0], m0));
}

INLINE void absorb(pair v[BLOCKS], const uint8_t *p) { update(v, load(p), load(p + HALF)); }

// crypt encrypts or decrypts RATE bytes, of which the first n belong to the message and the others
// are 0.
INLINE void crypt(int decrypts, pair v[BLOCKS], uint8_t *dst, const uint8_t *src, size_t n)
{
	__builtin_prefetch((const void *)((uintptr_t)src + AHEAD)), __builtin_prefetch((const void *)((uintptr_t)dst + AHEAD));
	pair in0 = load(src), in1 = load(src + HALF);
	pair out0 = add(in0, add(add(v[6], v[1]), and(v[2], v[3])));
	pair out1 = add(in1, add(add(v[2], v[5]), and(v[6], v[7])));
	store(dst, out0);
	store(dst + HALF, out1);
	if (!decrypts) {
		update(v, in0, in1);
	} else if (n == RATE) {
		update(v, out0, out1);
	} else {
		memset(dst + n, 0, RATE - n);
		absorb(v, dst);
	}
}

TARGET AEGIS_KERNEL(KERNEL)
{
	const pair k = both(key), m = both(nonce), context = join(_mm_set_epi64x(0, 0x0100), _mm_set_epi64x(0, 0x0101));
	const __m128i bits = _mm_set_epi64x((int64_t)(8 * n), (int64_t)(8 * header_bytes));
	const pair lengths = join(bits, bits);
	pair v[BLOCKS] = {add(k, m), both(C1), both(C0), both(C1), add(k, m), add(k, both(C0)), add(k, both(C1)), add(k, both(C0))};
	for (int i = 0; i < 10; i++) {
		v[3] = add(v[3], context), v[7] = add(v[7], context);
		update(v, m, k);
	}

	uint8_t rest[RATE] = {0};
	for (; header_bytes >= RATE; header_bytes -= RATE, header += RATE) absorb(v, header);
	if (header_bytes > 0) {
		memcpy(rest, header, header_bytes);
		absorb(v, rest);
		memset(rest, 0, RATE);
	}
	if (decrypts) {
		for (; n >= RATE; n -= RATE, src += RATE, dst += RATE) crypt(1, v, dst, src, RATE);
	} else {
		for (; n >= RATE; n -= RATE, src += RATE, dst += RATE) crypt(0, v, dst, src, RATE);
	}
	if (n > 0) {
		memcpy(rest, src, n);
		crypt(decrypts, v, rest, rest, n);
		memcpy(dst, rest, n);
	}

	const pair t = add(v[2], lengths);
	for (int i = 0; i < 7; i++) update(v, t, t);
	for (int i = 1; i < 7; i++) v[0] = add(v[0], v[i]);
	_mm_storeu_si128((void *)tag, add_halves(v[0]));
}
