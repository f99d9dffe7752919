// Package runs lists, compares, exports and audits the runs of any job.
package runs
