package grpclink

import (
	"context"
	"crypto/aes"
	"crypto/cipher"
	"encoding/binary"
	"fmt"

	"google.golang.org/grpc/metadata"

	"github.com/ringleader-dev/ringleader/allreduce"
	"github.com/ringleader-dev/ringleader/internal/aegis"
)

// Ciphers of bulk connections.
const (
	cipherGCM   = "aes-128-gcm"
	cipherAEGIS = "aegis-128x2" // if both ends have the instructions for it
)

// fastestCipher returns the fastest cipher of this processor, or the hash for links in clear.
func fastestCipher(clear bool) string {
	switch {
	case clear:
		return hashXXH3
	case aegis.Available():
		return cipherAEGIS
	}
	return cipherGCM
}

// chooseCipher returns the cipher for a link over the connection of ctx.
func chooseCipher(ctx context.Context, clear bool) string {
	md, _ := metadata.FromIncomingContext(ctx)
	if offered := md.Get(keyCipher); len(offered) == 1 && offered[0] == fastestCipher(clear) {
		return offered[0]
	}
	return cipherGCM
}

const (
	keyBytes  = 16 // of both ciphers
	sealBytes = 16 // of the tag that both append
	// A key seals this many frames, up to 2^38 bytes. RFC 8446, section 5.5, allows about 2^38.5
	// bytes for a key of AES-GCM.
	framesPerKey = 1 << 16
)

// sealLabel separates the keys of bulk connections from other keys that a handshake derives (RFC
// 8446, section 7.5).
const sealLabel = "EXPORTER-ringleader-ring"

// exportKey derives a key from the handshake of a connection. Both ends get the same key.
type exportKey func(label string, context []byte, length int) ([]byte, error)

// sealer encrypts or decrypts the frames of a bulk connection, one after the other. A frame is one
// record: larger than those of TLS, whose 16 KiB cost a copy and a system call each. The number of
// the frame is the nonce, and is never used twice with a key, because frames travel in one
// direction only.
type sealer struct {
	export exportKey
	cipher string
	frames uint64
	aead   cipher.AEAD
	nonce  [16]byte // the cipher may use fewer bytes
}

// next prepares key and nonce of the next frame.
func (s *sealer) next() error {
	if s.frames%framesPerKey == 0 {
		key, err := s.export(sealLabel, binary.BigEndian.AppendUint64(nil, s.frames/framesPerKey), keyBytes)
		if err != nil {
			return fmt.Errorf("derive key of ring connection: %w", err)
		}
		if s.aead, err = newAEAD(s.cipher, [keyBytes]byte(key)); err != nil {
			return err
		}
	}
	binary.BigEndian.PutUint64(s.nonce[4:], s.frames)
	s.frames++
	return nil
}

func newAEAD(name string, key [keyBytes]byte) (cipher.AEAD, error) {
	if name == cipherAEGIS {
		return aegis.New(key), nil
	}
	block, err := aes.NewCipher(key[:])
	if err != nil {
		return nil, err
	}
	return cipher.NewGCM(block)
}

// currentNonce returns the nonce of the frame that next has prepared.
func (s *sealer) currentNonce() []byte { return s.nonce[:s.aead.NonceSize()] }

// sealFrame appends header, encrypted payload and tag to dst. The tag proves the header too.
func (s *sealer) sealFrame(dst, header, payload []byte) ([]byte, error) {
	if err := s.next(); err != nil {
		return nil, err
	}
	return s.aead.Seal(append(dst, header...), s.currentNonce(), payload, header), nil
}

// openFrame decrypts a payload with its tag to dst, which is the payload's memory or other memory.
func (s *sealer) openFrame(dst, header, sealed []byte) error {
	if err := s.next(); err != nil {
		return err
	}
	if _, err := s.aead.Open(dst[:0], s.currentNonce(), sealed, header); err != nil {
		return fmt.Errorf("frame %w or forged: %w", allreduce.ErrCorrupted, err)
	}
	return nil
}
