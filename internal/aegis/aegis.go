// Package aegis encrypts messages with AEGIS-128X2 (draft-irtf-cfrg-aegis-aead), on processors
// with instructions for AES.
package aegis

import "crypto/cipher"

// KeyBytes is the length of a key.
const KeyBytes = 16

const (
	nonceBytes = 16
	tagBytes   = 16
)

// Available reports whether the processor has the instructions for AEGIS-128X2.
func Available() bool { return len(listKernels()) > 0 }

// New returns AEGIS-128X2 with nonces and tags of 16 bytes, or nil if the processor lacks the
// instructions. A nonce must never be used twice with a key.
func New(key [KeyBytes]byte) cipher.AEAD {
	if !Available() {
		return nil
	}
	return newAEAD(key, listKernels()[0])
}
