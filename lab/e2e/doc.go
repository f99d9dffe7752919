// Package e2e tests whole clusters as users run them: the compiled binary, separate processes, Raft
// and gRPC over TCP, SIGKILL.
package e2e
