package aegis

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"encoding/hex"
	"math/rand/v2"
	"testing"
)

// forKernels runs a test with each kernel that the processor has.
func forKernels(t *testing.T, test func(t *testing.T, kernel string)) {
	if !Available() {
		t.Skip("this processor has no instructions for AES")
	}
	for _, kernel := range listKernels() {
		t.Run(kernel, func(t *testing.T) { test(t, kernel) })
	}
}

// TestVectors has the test vectors of the draft.
func TestVectors(t *testing.T) { forKernels(t, testVectors) }

func testVectors(t *testing.T, kernel string) {
	decode := func(s string) []byte {
		b, err := hex.DecodeString(s)
		if err != nil {
			t.Fatal(err)
		}
		return b
	}
	key := [16]byte(decode("000102030405060708090a0b0c0d0e0f"))
	nonce := [16]byte(decode("101112131415161718191a1b1c1d1e1f"))
	for _, v := range []struct{ header, text, start, tag string }{
		{"", "", "", "63117dc57756e402819a82e13eca8379"},
		{"0102030401020304", string(bytes.Repeat([]byte("04050607"), 30)), "5795544301997f93621b278809d6331b", "1aebc200804f405cab637f2adebb6d77"},
	} {
		header, text := decode(v.header), decode(v.text)
		want := reference(key, nonce, header, text)
		if start, tag := decode(v.start), decode(v.tag); !bytes.HasPrefix(want, start) || !bytes.HasSuffix(want, tag) {
			t.Errorf("reference of %d bytes: %x, want %x..., tag %x", len(text), want, start, tag)
		}
		if got := newAEAD(key, kernel).Seal(nil, nonce[:], text, header); !bytes.Equal(got, want) {
			t.Errorf("sealed %d bytes: %x, want %x", len(text), got, want)
		}
	}
}

// TestLikeReference compares messages of all lengths up to several updates with the reference, in
// place and not.
func TestLikeReference(t *testing.T) { forKernels(t, testLikeReference) }

func testLikeReference(t *testing.T, kernel string) {
	random := rand.New(rand.NewPCG(1, 2))
	fill := func(b []byte) {
		for i := range b {
			b[i] = byte(random.Uint32())
		}
	}
	for n := range 300 {
		var key, nonce [16]byte
		header, text := make([]byte, random.IntN(150)), make([]byte, n, n+tagBytes)
		for _, b := range [][]byte{key[:], nonce[:], header, text} {
			fill(b)
		}
		a := newAEAD(key, kernel)
		before, want := []byte("before"), reference(key, nonce, header, text)
		if got := a.Seal(before, nonce[:], text, header); !bytes.Equal(got, append(before, want...)) {
			t.Fatalf("%d bytes: sealed %x, want %x", n, got, want)
		}
		if got, err := a.Open(before, nonce[:], want, header); err != nil || !bytes.Equal(got, append(before, text...)) {
			t.Fatalf("%d bytes: opened %x, %v", n, got, err)
		}
		sealed := a.Seal(text[:0], nonce[:], text, header)
		if !bytes.Equal(sealed, want) {
			t.Fatalf("%d bytes in place: sealed %x, want %x", n, sealed, want)
		}
		damaged := bytes.Clone(sealed)
		damaged[random.IntN(len(damaged))] ^= 1 << random.IntN(8)
		if got, err := a.Open(damaged[:0], nonce[:], damaged, header); err == nil {
			t.Fatalf("%d bytes: opened a damaged message: %x", n, got)
		}
		if !bytes.Equal(damaged[:n], make([]byte, n)) {
			t.Fatalf("%d bytes: a damaged message left %x", n, damaged[:n])
		}
		if len(header) > 0 {
			header[random.IntN(len(header))] ^= 1 << random.IntN(8)
			if _, err := a.Open(nil, nonce[:], sealed, header); err == nil {
				t.Fatalf("%d bytes: opened a message with another header", n)
			}
		}
	}
}

// BenchmarkFrame seals and opens a frame of the ring with each kernel, and with AES-GCM.
func BenchmarkFrame(b *testing.B) {
	var key [KeyBytes]byte
	block, _ := aes.NewCipher(key[:])
	gcm, _ := cipher.NewGCM(block)
	ciphers := map[string]cipher.AEAD{"gcm": gcm}
	for _, kernel := range listKernels() {
		ciphers[kernel] = newAEAD(key, kernel)
	}
	for name, a := range ciphers {
		b.Run(name, func(b *testing.B) {
			text, nonce := make([]byte, 512<<10, 512<<10+tagBytes), make([]byte, a.NonceSize())
			b.SetBytes(2 * int64(len(text)))
			for b.Loop() {
				if _, err := a.Open(text[:0], nonce, a.Seal(text[:0], nonce, text, nil), nil); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
