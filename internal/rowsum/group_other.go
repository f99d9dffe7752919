//go:build !amd64

package rowsum

// hasGroups is false, so nothing calls the functions below.
const hasGroups = false

func addGroup64([]float64, *[GroupRows][]float64, *[GroupRows]float64) { panic("needs AVX2") }

func addGroup32([]float32, *[GroupRows][]float32, *[GroupRows]float32) { panic("needs AVX2") }
