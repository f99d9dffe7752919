package rowsum

import "golang.org/x/sys/cpu"

var hasGroups = cpu.X86.HasAVX2

//go:noescape
func addGroup64(sum []float64, rows *[GroupRows][]float64, factors *[GroupRows]float64)

//go:noescape
func addGroup32(sum []float32, rows *[GroupRows][]float32, factors *[GroupRows]float32)
