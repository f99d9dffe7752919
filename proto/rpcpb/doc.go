// Package rpcpb has the calls between coordinators, workers and clients. Begin with
// CoordinatorServiceClient.
package rpcpb
