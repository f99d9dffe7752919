//go:build !amd64

package pack24

func packBlocks(_, _ []byte) (done int, fit bool) { return 0, true }

func unpackBlocks(_, _ []byte) (done int) { return 0 }
