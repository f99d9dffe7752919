// Package runs has what people do with the results of a training. Most functions are the work of
// one command: Evaluate, Embed, Serve, Compare, AuditUsers, and those that list, verify, export and
// import checkpoints.
package runs
