// Package ringleader trains neural networks on an elastic gang of workers. Its promise is that the
// weights depend on the job, and never on the cluster.
//
// This root package defines the types that all packages share, and imports only the standard
// library. Each package has a level in internal/repo/levels.go, and imports only lower ones.
//
// # The cluster
//
//	job          the job file: "what" determines the weights, and "how" says where the job runs
//	coordinator  one node of the control plane, with Raft, the state machine and the scheduler
//	worker       joins gangs, computes the steps, and continues after the loss of members
//	allreduce    sums gradients over a ring
//	exact        sums and digests that do not depend on the order of their terms
//	checkpoints  writes the state of a job to a folder or to S3, and reads it back
//	training     the contract between a worker and what it trains, and the built-in optimizers
//	sources      opens what computes the gradients of a job
//	gateway      the HTTP API and the dashboard
//	proto        the replicated log on disk, and the gRPC services
//	cluster      runs one job on a cluster of processes on this machine
//	backends     opens the stores, runs, data sets and devices that a command line names
//	runs         evaluates, embeds, verifies and audits the results of jobs
//	curves       the metrics of a run, in files that TensorBoard reads
//	runlog       what workers have logged about a job
//
// # PinnerFormer
//
//	dataset      imports logs, and packs the actions of users into batches
//	model        the network and the exact dense all-action loss
//	device       buffers and operators for CPUs and CUDA
//	scoring      combines the two towers with counts, and searches for the best items
//	evaluation   measures Recall@k beside simple baselines
//	serving      writes embeddings, and recommends items over HTTP
//
// # Users' own models
//
//	program      runs the Python program or script of a job
//
// # The laboratory
//
//	lab          fault injection, measurements, and the reproduction of the paper
//	e2e          tests of the binary in cmd/ringleader, as users run it
package ringleader
