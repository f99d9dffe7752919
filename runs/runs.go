// Package runs works on the results of trainings: it lists, verifies, exports and imports
// checkpoints, evaluates models, writes embeddings, and audits which users a run has trained.
// Most functions are the work of one command, such as Evaluate, Embed and Serve.
package runs
