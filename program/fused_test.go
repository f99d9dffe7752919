package program

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"os"
	"testing"
)

// TestEmbeddedPTXIsCurrent needs no nvcc. make lint also compiles the source, and compares the PTX.
func TestEmbeddedPTXIsCurrent(t *testing.T) {
	source, err := os.ReadFile("python/ringleader_lane/torch/fused.cu")
	noError(t, err)
	ptx, err := pythonFiles.ReadFile("python/ringleader_lane/torch/fused.ptx")
	noError(t, err)
	if !bytes.Contains(ptx, fmt.Appendf(nil, "%x", sha256.Sum256(source))) {
		t.Error("fused.ptx was compiled from another fused.cu: run make generate")
	}
}
