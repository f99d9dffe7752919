package cpu

// // primitive.c calls posix_memalign, which on amd64 the headers of the intrinsics declare.
// #cgo CFLAGS: -D_POSIX_C_SOURCE=200809L
// #ifdef __clang__
// #error "clang fuses multiply-adds on arm64, which changes the updates: build with CC=gcc"
// #endif
import "C"
