// Package fused turns the summed words of exact64 and exact32 into their mean, in one pass over
// memory with the total and the norm that a step needs.
//
// Package exact defines every bit of the results. So these kernels are no part of a numerics class,
// unlike those of worker/device/cpu, and may change without a new class.
//
// The functions need AVX2, and vectors that begin at multiples of 32 bytes. Without these they do
// nothing, and say so in their results.
package fused
