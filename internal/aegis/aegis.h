#ifndef AEGIS_H
#define AEGIS_H

#include <stddef.h>
#include <stdint.h>

// A kernel encrypts or decrypts n bytes from src to dst, which are equal or do not overlap, and
// computes the tag of header and plaintext. key, nonce and tag have 16 bytes.
#define AEGIS_KERNEL(name)                                                                                     \
	void name(int decrypts, const uint8_t *key, const uint8_t *nonce, const uint8_t *header, size_t header_bytes, \
		uint8_t *dst, const uint8_t *src, size_t n, uint8_t *tag)

// Both kernels give the same bytes. aegis_has_* report whether the processor can run them.
AEGIS_KERNEL(aegis_crypt_vaes);
AEGIS_KERNEL(aegis_crypt_aesni);
int aegis_has_vaes(void);
int aegis_has_aesni(void);

#endif
