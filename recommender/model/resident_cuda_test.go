//go:build cuda

package model

import (
	"errors"
	"testing"

	"github.com/ringleader-dev/ringleader/worker/device"
)

// freeBytes returns what the device has left after it has taken back its loans.
func freeBytes(t *testing.T, d device.Device) int {
	_, err := d.Malloc(1 << 50)
	lack, ok := errors.AsType[*device.OutOfMemory](err)
	if !ok {
		t.Fatalf("a petabyte: %v", err)
	}
	return lack.Free
}

// TestResidentVectors: the gradient has the same bits if the catalogue is on the GPU, if it has to
// yield to an allocation after a batch was prepared for it, and if it does not fit.
func TestResidentVectors(t *testing.T) {
	t.Setenv("RINGLEADER_EMULATION", "memory=40,work=late")
	meta := tinyMeta()
	meta.Items = 2*rowsInACopy + 700
	s := newSetup(t, tinyWhat(), meta)
	b := randomBatch(random(1), s.m, 6, 4, 5)
	want, _ := s.gradient(t, b)
	free, table := freeBytes(t, s.dev), 4*meta.Items*meta.VectorDim
	var in Input
	defer s.run.Release(&in)
	prepare := func(wantOnHost bool) {
		t.Helper()
		if err := s.run.Prepare(&in, b); err != nil || in.vectorRows.isGathered != wantOnHost {
			t.Fatalf("the host has gathered the vectors: %t, want %t; error %v", in.vectorRows.isGathered, wantOnHost, err)
		}
	}
	compute := func(name string) {
		t.Helper()
		grad := s.upload(t, "grad", make([]float32, len(want)))
		params := s.upload(t, "params", s.params)
		s.run.Reload(params)
		if _, err := s.run.AwaitLoss(s.run.QueueGradient(t.Context(), params, grad, &in, nil)); err != nil {
			t.Fatal(err)
		}
		mustEqual(t, name, s.download(t, grad), want)
		s.run.vectors.resident.filling.Wait()
	}

	var cache, tooLarge VectorCache
	defer cache.Close()
	s.run.UseCache(&cache)
	prepare(true)
	compute("the first gradient")
	prepare(false)
	compute("from the GPU's table")

	addr, err := s.dev.Malloc(free - table/2)
	if err != nil {
		t.Fatalf("the table does not yield: %v", err)
	}
	defer s.dev.Free(addr)
	compute("after the table has yielded")
	prepare(true)

	s.run.UseCache(&tooLarge)
	compute("without room")
	prepare(true)
}
