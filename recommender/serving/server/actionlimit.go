package server

import (
	"errors"

	"encoding/json/jsontext"
	"encoding/json/v2"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/encoding/proto"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/ringleader-dev/ringleader/proto/servingpb"
)

// maxActions is the most actions of one request. An empty action has two or three bytes in a body,
// and about a hundred in memory, so the decoders stop at this number.
const maxActions = 100_000

var errManyActions = badRequest("actions has more than %d elements: want at most that many", maxActions)

func checkActionCount(actions []Action) error {
	if len(actions) > maxActions {
		return errManyActions
	}
	return nil
}

// limitActions makes the JSON decoder fail with errManyActions.
var limitActions = json.WithUnmarshalers(json.UnmarshalFromFunc(func(d *jsontext.Decoder, _ *Action) error {
	if _, decoded := d.StackIndex(d.StackDepth()); decoded >= maxActions {
		return errManyActions
	}
	return errors.ErrUnsupported // which asks for the usual decoding
}))

// callCodec decodes a call with too many actions only up to the first one beyond the limit.
// checkActionCount then refuses it. The codec's own error would reach the client as INTERNAL.
type callCodec struct{ encoding.CodecV2 }

func newCallCodec() callCodec { return callCodec{encoding.GetCodecV2(proto.Name)} }

// Unmarshal implements encoding.CodecV2.
func (c callCodec) Unmarshal(data mem.BufferSlice, call any) error {
	switch call.(type) {
	case *servingpb.RecommendRequest, *servingpb.AddActionsRequest:
		if data.Len() > 2*maxActions {
			data = mem.BufferSlice{mem.SliceBuffer(cutActions(data.Materialize()))}
		}
	}
	return c.CodecV2.Unmarshal(data, call)
}

// actionsField is the number of the field actions in both calls.
const actionsField = 2

func cutActions(message []byte) []byte {
	end := 0
	for actions := 0; end < len(message) && actions <= maxActions; {
		field, kind, length := protowire.ConsumeField(message[end:])
		if length < 0 {
			return message // the decoder names the fault
		}
		if end += length; field == actionsField && kind == protowire.BytesType {
			actions++
		}
	}
	return message[:end]
}
