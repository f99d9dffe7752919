//go:build cuda

package cuda

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"unsafe"

	"gorgonia.org/cu"

	"github.com/ringleader-dev/ringleader/worker/device"
	"github.com/ringleader-dev/ringleader/worker/device/cuda/blaslt"
)

const (
	trialSide      = 64 // of the matrices
	trialElements  = trialSide * trialSide
	trialTolerance = 0.01 // relative: the trial looks for a broken library, not at its rounding
)

var (
	errDeclined    = errors.New("it has no algorithm for a plain product")
	errWrongResult = errors.New("the result is wrong")
)

// tryLibrary returns nil if a library computes a product in at least one of the GPU's precisions,
// and fails in none. The context must be current.
func (d *gpu) tryLibrary(library *blaslt.Library) error {
	if _, err := d.hashAlgorithms(library); err != nil {
		return err
	}
	verdict := fmt.Errorf("multiply with %s: %w", library.File(), errDeclined)
	for _, precision := range d.listPrecisions() {
		switch err := d.tryProduct(library, precision == device.BFloat16); {
		// A full GPU says nothing against the library, and must not change the numerics class.
		case err == nil, errors.As(err, new(*device.OutOfMemory)):
			verdict = nil
		case !errors.Is(err, errDeclined):
			return err
		}
	}
	return verdict
}

// tryProduct multiplies a matrix by its transpose, and compares the result with the host's.
func (d *gpu) tryProduct(library *blaslt.Library, bf16 bool) error {
	const n = trialSide
	shape := blaslt.Shape{Rows: n, Cols: n, Inner: n, StrideA: n, StrideB: n, StrideC: n, TransB: true, BFloat16: bf16}
	use := d.beginUse(code{name: "a product of " + library.File(), shape: shape})
	defer d.endUse(use)
	plan, err := library.Plan(shape)
	if err != nil {
		return err
	}
	if plan == nil {
		return errDeclined
	}
	defer plan.Close()
	const matrixBytes = 4 * trialElements
	operand, err := d.allocateOnce(2*matrixBytes + plan.WorkspaceBytes())
	if err != nil {
		return err
	}
	defer func() { _ = d.freeMemory(operand) }() // fails only in a broken context
	result := operand + matrixBytes
	workspace := result + matrixBytes
	encoded := encodeTrialMatrix(bf16)
	if err := cu.MemcpyHtoD(cu.DevicePtr(operand), unsafe.Pointer(&encoded[0]), int64(len(encoded))); err != nil {
		return err
	}
	// The default stream keeps the product between the two copies.
	if err := plan.Run(nil, result, 1, operand, operand, 0, workspace); err != nil {
		return err
	}
	got := make([]float32, trialElements)
	if err = cu.MemcpyDtoH(unsafe.Pointer(&got[0]), cu.DevicePtr(result), matrixBytes); err == nil {
		err = checkTrialResult(got)
	}
	if err != nil {
		return fmt.Errorf("multiply with %s: %w", library.File(), err)
	}
	return nil
}

// trialElement is a small positive integer, which both precisions hold exactly.
func trialElement(index int) int { return index%7 + 1 }

func encodeTrialMatrix(bf16 bool) (encoded []byte) {
	for i := range trialElements {
		bits := math.Float32bits(float32(trialElement(i)))
		if bf16 {
			encoded = binary.NativeEndian.AppendUint16(encoded, uint16(bits>>16))
		} else {
			encoded = binary.NativeEndian.AppendUint32(encoded, bits)
		}
	}
	return encoded
}

func checkTrialResult(result []float32) error {
	for i, got := range result {
		row, col := i/trialSide, i%trialSide
		expected := 0
		for k := range trialSide {
			expected += trialElement(row*trialSide+k) * trialElement(col*trialSide+k)
		}
		if isNear := math.Abs(float64(got)/float64(expected)-1) <= trialTolerance; !isNear {
			return fmt.Errorf("%w: element %d is %g, expected %d", errWrongResult, i, got, expected)
		}
	}
	return nil
}
