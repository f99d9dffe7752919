package coordinator

import (
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// BackUp implements the service.
func (s *service) BackUp(_ *rpcpb.BackUpRequest, stream rpcpb.CoordinatorService_BackUpServer) error {
	if _, err := s.confirmLeader(stream.Context()); err != nil {
		return err
	}
	return s.c.fsm.View().WriteSnapshot(backUpWriter{stream})
}

type backUpWriter struct {
	stream rpcpb.CoordinatorService_BackUpServer
}

const backUpPart = 1 << 20

func (w backUpWriter) Write(b []byte) (n int, err error) {
	for n < len(b) && err == nil {
		part := b[n:min(n+backUpPart, len(b))]
		err = w.stream.Send(&rpcpb.BackUpResponse{Data: part})
		n += len(part)
	}
	return n, err
}
