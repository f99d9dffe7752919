package grpclink

import (
	"bytes"
	"testing"
)

// TestSealer sends frames around a change of keys.
func TestSealer(t *testing.T) {
	export := func(_ string, context []byte, n int) ([]byte, error) { return bytes.Repeat(context[7:8], n), nil }
	out, in := sealer{export: export}, sealer{export: export}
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
			t.Errorf("opened frame %d: %q, %v", in.frames, got, err)
		}
	}
	sealed, err := out.sealFrame(nil, header, text)
	if err != nil {
		t.Fatal(err)
	}
	if err := in.openFrame(make([]byte, len(text)), []byte("Header"), sealed[len(header):]); err == nil {
		t.Errorf("opened a frame with another header")
	}
}
