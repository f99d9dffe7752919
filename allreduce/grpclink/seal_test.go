package grpclink

import (
	"bytes"
	"context"
	"slices"
	"testing"

	"google.golang.org/grpc/metadata"
)

// TestCiphers sends frames around a change of keys with each cipher that this processor has.
func TestCiphers(t *testing.T) {
	export := func(_ string, context []byte, n int) ([]byte, error) { return bytes.Repeat(context[7:8], n), nil }
	for _, name := range slices.Compact([]string{cipherGCM, fastestCipher(false)}) {
		out, in := sealer{export: export, cipher: name}, sealer{export: export, cipher: name}
		for out.frames < framesPerKey-1 {
			for _, s := range []*sealer{&out, &in} {
				if err := s.next(); err != nil {
					t.Fatal(err)
				}
			}
		}
		header, text := []byte("header"), []byte("a payload")
		for range 3 {
			sealed, err := out.sealFrame(nil, header, text)
			if err != nil {
				t.Fatal(err)
			}
			got := make([]byte, len(text))
			if err := in.openFrame(got, header, sealed[len(header):]); err != nil || !bytes.Equal(got, text) {
				t.Errorf("%s: opened frame %d: %q, %v", name, in.frames, got, err)
			}
		}
		sealed, err := out.sealFrame(nil, header, text)
		if err != nil {
			t.Fatal(err)
		}
		if err := in.openFrame(make([]byte, len(text)), []byte("Header"), sealed[len(header):]); err == nil {
			t.Errorf("%s: opened a frame with another header", name)
		}
	}
}

func TestChooseCipher(t *testing.T) {
	for offered, want := range map[string]string{fastestCipher(false): fastestCipher(false), cipherGCM: cipherGCM, hashXXH3: cipherGCM, "": cipherGCM} {
		ctx := metadata.NewIncomingContext(context.Background(), metadata.Pairs(keyCipher, offered))
		if got := chooseCipher(ctx, false); got != want {
			t.Errorf("offered %q: chose %q, want %q", offered, got, want)
		}
	}
}
