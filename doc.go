// Package ringleader trains neural networks on an elastic gang of workers, and promises that
// the bits of the result depend on the job, never on the cluster.
//
// This root package defines the types that all packages share, and imports only the standard
// library. A package imports packages of lower levels only, which internal/repo checks. From the
// bottom up:
//
//	level 0  job         the job file: "what" determines the bits, "how" only where it runs
//	         exact       sums and digests that do not depend on the order of their terms
//	         proto       logpb, the replicated log on disk; rpcpb and servingpb, the calls
//	         internal    identity and encryption, faults for tests, and small tools
//	level 1  device      interface between models and hardware: buffers and operators
//	         allreduce   sums of gradients over a ring, and the interface to its connections
//	         checkpoints writes the state of a training to a store, and reads the state back
//	         dataset     the actions of users, packed into batches
//	         coordinator/state      the replicated state machine
//	level 2  training    the contract between the trainer and what it trains, and the optimizer
//	         curves      the curves of a run, in files that TensorBoard reads
//	         scoring     terms beside the score of the two towers
//	         runlog      what workers have logged about a job
//	         coordinator/schedule   decides which workers form the gang of a job
//	         coordinator/client     connects workers and the command line to the coordinators
//	         device/{cpu,cuda}, allreduce/{memlink,grpclink}, checkpoints/{file,s3,mem}
//	level 3  worker/engine          computes the updates of a job on one device
//	         worker/saver           stores checkpoints while training goes on
//	         coordinator            one node of the control plane: Raft, the leader, the services
//	         gateway/api            JSON of jobs, workers and coordinators
//	         model       PinnerFormer and the exact dense all-action loss
//	         program     runs the Python program of a job
//	         dataset/importer       makes a data set from logs
//	level 4  worker      one worker: joins gangs, trains, and continues after the loss of members
//	         evaluation  measures Recall@k, and compares it with simple baselines
//	         serving     writes the embeddings of users and items for a recommender
//	         serving/server         recommends items over HTTP
//	         backends    opens stores, runs, data sets and devices that a command line names
//	level 5  gateway     the cluster over HTTP, for programs and for browsers
//	         sources     opens what computes the gradients of a job
//	         runs        evaluates, embeds, verifies and audits the results of trainings
//	level 6  cluster     a cluster of processes on this machine, and one job on it
//	level 7  lab         fault injection, measurements, and the reproduction of the paper
//	level 9  cmd/ringleader, e2e
package ringleader
