// Package servingpb has the gRPC service of `ringleader serve`. Begin with RecommendServiceClient.
package servingpb
