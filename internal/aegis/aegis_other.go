//go:build !amd64 || !cgo

package aegis

import "crypto/cipher"

func listKernels() []string { return nil }

func newAEAD([KeyBytes]byte, string) cipher.AEAD { return nil }
