package aegis

// #cgo CFLAGS: -std=c11 -O3 -Wall -Wextra
// #include "aegis.h"
import "C"

import (
	"crypto/cipher"
	"crypto/subtle"
	"errors"
	"slices"
	"unsafe"
)

var errOpen = errors.New("message authentication failed")

// listKernels returns the kernels that the processor can run, the fastest first.
func listKernels() (kernels []string) {
	if C.aegis_has_vaes() != 0 {
		kernels = append(kernels, "vaes")
	}
	if C.aegis_has_aesni() != 0 {
		kernels = append(kernels, "aesni")
	}
	return kernels
}

// aead implements cipher.AEAD.
type aead struct {
	key  [KeyBytes]byte
	vaes bool
}

func newAEAD(key [KeyBytes]byte, kernel string) cipher.AEAD { return &aead{key, kernel == "vaes"} }

// pointerTo returns the address of the first byte, or nil.
func pointerTo(b []byte) *C.uint8_t { return (*C.uint8_t)(unsafe.SliceData(b)) }

// NonceSize implements cipher.AEAD.
func (a *aead) NonceSize() int { return nonceBytes }

// Overhead implements cipher.AEAD.
func (a *aead) Overhead() int { return tagBytes }

// Seal implements cipher.AEAD.
func (a *aead) Seal(dst, nonce, plaintext, header []byte) []byte {
	whole := slices.Grow(dst, len(plaintext)+tagBytes)[:len(dst)+len(plaintext)+tagBytes]
	sealed := whole[len(dst):]
	a.crypt(0, nonce, header, sealed, plaintext, sealed[len(plaintext):])
	return whole
}

// Open implements cipher.AEAD.
func (a *aead) Open(dst, nonce, sealed, header []byte) ([]byte, error) {
	if len(sealed) < tagBytes {
		return nil, errOpen
	}
	text, sent := sealed[:len(sealed)-tagBytes], sealed[len(sealed)-tagBytes:]
	whole := slices.Grow(dst, len(text))[:len(dst)+len(text)]
	var tag [tagBytes]byte
	a.crypt(1, nonce, header, whole[len(dst):], text, tag[:])
	if subtle.ConstantTimeCompare(tag[:], sent) == 0 {
		clear(whole[len(dst):]) // the caller gets no bytes that are not authentic
		return nil, errOpen
	}
	return whole, nil
}

func (a *aead) crypt(decrypts C.int, nonce, header, dst, src, tag []byte) {
	if len(nonce) != nonceBytes {
		panic("aegis: nonce of wrong length")
	}
	key, headed, n := pointerTo(a.key[:]), C.size_t(len(header)), C.size_t(len(src))
	if a.vaes {
		C.aegis_crypt_vaes(decrypts, key, pointerTo(nonce), pointerTo(header), headed, pointerTo(dst), pointerTo(src), n, pointerTo(tag))
	} else {
		C.aegis_crypt_aesni(decrypts, key, pointerTo(nonce), pointerTo(header), headed, pointerTo(dst), pointerTo(src), n, pointerTo(tag))
	}
}
