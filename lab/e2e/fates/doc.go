// Package fates tests what can happen to the workers of a gang: they join, drain, crash, hang, lose
// their store, or compute wrong results. The result of a job must always have the same bits.
package fates
