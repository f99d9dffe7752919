// Package logpb has the messages that coordinators store: the entries of the replicated log, and
// its snapshot. Begin with Command.
package logpb
