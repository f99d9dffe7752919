//go:build !amd64 || !cgo

package likeness

func (l *Items) normaliseFast() bool { return false }

func (l *Items) countFast([]float32, int, []int32, []int32, [][Weights]float32) bool { return false }
