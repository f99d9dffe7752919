//go:build !race

package fates

const cellStride = 1 // see race_test.go
