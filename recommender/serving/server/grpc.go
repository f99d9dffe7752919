package server

import (
	"context"
	"math"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/health"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	"github.com/ringleader-dev/ringleader/dataset/served"
	"github.com/ringleader-dev/ringleader/proto/servingpb"
)

// A gRPC call is a POST request of HTTP/2 to /SERVICE/METHOD, so calls have the port, the limits
// and the access rules of the other requests.

// pathOf returns the path of the methods of a service.
func pathOf(service string) string { return "/" + service + "/" }

// newCallHandler returns the handler of all gRPC calls. The health service says that the server
// answers requests until it stops.
func newCallHandler(s *server) http.Handler {
	g := grpc.NewServer(grpc.MaxRecvMsgSize(maxBody), grpc.ForceServerCodecV2(newCallCodec()))
	servingpb.RegisterRecommendServiceServer(g, &recommendService{server: s})
	servingpb.RegisterActionServiceServer(g, &actionService{server: s})
	h := health.NewServer()
	h.SetServingStatus(servingpb.ActionService_ServiceDesc.ServiceName, grpc_health_v1.HealthCheckResponse_SERVING)
	h.SetServingStatus(servingpb.RecommendService_ServiceDesc.ServiceName, grpc_health_v1.HealthCheckResponse_SERVING)
	context.AfterFunc(s.stopping, h.Shutdown)
	grpc_health_v1.RegisterHealthServer(g, h)
	return g
}

// withoutDeadline lets answers last until the server stops, because clients watch the health of a
// server as long as they are connected.
func (s *server) withoutDeadline(calls http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if err := http.NewResponseController(w).SetWriteDeadline(time.Time{}); err != nil {
			s.writeError(w, r, err)
			return
		}
		ctx, cancel := context.WithCancel(r.Context())
		defer cancel()
		defer context.AfterFunc(s.stopping, cancel)()
		calls.ServeHTTP(w, r.WithContext(ctx))
	})
}

type recommendService struct {
	servingpb.UnimplementedRecommendServiceServer
	server *server
}

// Recommend implements servingpb.RecommendServiceServer.
func (r *recommendService) Recommend(ctx context.Context, call *servingpb.RecommendRequest) (*servingpb.RecommendResponse, error) {
	response, err := r.server.recommend(ctx, readCall(call))
	if err != nil {
		httpStatus, text := r.server.reportError(err)
		return nil, status.Error(codeOf(httpStatus), text)
	}
	return writeCall(response), nil
}

type actionService struct {
	servingpb.UnimplementedActionServiceServer
	server *server
}

// AddActions implements servingpb.ActionServiceServer.
func (r *actionService) AddActions(ctx context.Context, call *servingpb.AddActionsRequest) (*servingpb.AddActionsResponse, error) {
	response, err := r.server.addActions(ctx, &ActionsRequest{User: call.User, Request: call.Request, Actions: appendCallActions([]Action{}, call.Actions)})
	if err != nil {
		httpStatus, text := r.server.reportError(err)
		return nil, status.Error(codeOf(httpStatus), text)
	}
	return &servingpb.AddActionsResponse{Accepted: int32(response.Accepted), UnknownItems: response.Unknown}, nil
}

// codeOf returns the gRPC code for a status of HTTP.
func codeOf(httpStatus int) codes.Code {
	switch httpStatus {
	case http.StatusBadRequest:
		return codes.InvalidArgument
	case http.StatusUnauthorized:
		return codes.Unauthenticated
	case http.StatusForbidden:
		return codes.PermissionDenied
	case http.StatusNotFound:
		return codes.NotFound
	case http.StatusTooManyRequests:
		return codes.ResourceExhausted
	case http.StatusServiceUnavailable:
		return codes.Unavailable
	case statusClientGone:
		return codes.Canceled
	case http.StatusGatewayTimeout:
		return codes.DeadlineExceeded
	}
	return codes.Internal
}

func isCall(r *http.Request) bool {
	return r.ProtoMajor == 2 && strings.HasPrefix(r.Header.Get("Content-Type"), "application/grpc")
}

// writeCallError answers a gRPC call that the gRPC server does not get.
func writeCallError(w http.ResponseWriter, httpStatus int, text string) {
	h := w.Header()
	h.Set("Content-Type", "application/grpc")
	h.Set("Grpc-Status", strconv.Itoa(int(codeOf(httpStatus))))
	h.Set("Grpc-Message", url.PathEscape(text))
	w.WriteHeader(http.StatusOK)
}

// readCall returns the request of a call.
func readCall(c *servingpb.RecommendRequest) *Request {
	r := &Request{User: c.User, Count: int(c.Count), SkipSeen: c.SkipSeen, Blocked: c.Blocked, Explain: c.Explain, Surface: c.Surface}
	r.SkipActions = c.SkipActions
	r.TimeMS = c.TimeMs
	r.Request, r.Arm = c.Request, c.Arm
	r.Features = readCallFeatures(c.Features)
	for _, pin := range c.Pins {
		r.Pins = append(r.Pins, Pin{Item: pin.Item, Place: int(pin.Place)})
	}
	if c.Limit != nil {
		r.Limit = &Limit{Category: c.Limit.Category, Items: int(c.Limit.Items)}
	}
	if c.Allowed != nil {
		r.Allowed = append([]string{}, c.Allowed.Items...)
	}
	if len(c.Interests) > 0 {
		r.Interests = c.Interests
	}
	if c.Candidates != nil {
		r.Candidates = append([]string{}, c.Candidates.Items...)
	}
	if c.User == "" {
		// Protobuf cannot tell an empty list from none, so a call without a user has a list.
		r.Actions = []Action{}
	}
	r.Actions = appendCallActions(r.Actions, c.Actions)
	return r
}

func appendCallActions(to []Action, actions []*servingpb.Action) []Action {
	for _, a := range actions {
		to = append(to, Action{Item: a.Item, TimeMS: a.TimeMs, Action: a.Action, Surface: a.Surface, Duration: a.Duration, Request: a.Request, Value: a.Value})
	}
	return to
}

func readCallFeatures(features map[string]*servingpb.Feature) map[string]served.Feature {
	all := make(map[string]served.Feature, len(features))
	for name, sent := range features {
		var f served.Feature
		switch value := sent.GetValue().(type) {
		case *servingpb.Feature_Number:
			f.Append(value.Number, "")
		case *servingpb.Feature_Numbers:
			f = served.Feature{Numbers: value.Numbers.GetValues(), IsList: true}
		case *servingpb.Feature_Texts:
			texts := value.Texts.GetValues()
			f = served.Feature{Numbers: slices.Repeat([]float64{math.NaN()}, len(texts)), Texts: texts, IsList: true}
		default:
			f.Append(math.NaN(), sent.GetText())
		}
		all[name] = f
	}
	return all
}

// writeCall returns the answer to a call.
func writeCall(r *Response) *servingpb.RecommendResponse {
	out := &servingpb.RecommendResponse{
		Actions: int32(r.Actions), UnknownItems: r.Unknown, Step: int64(r.Step), State: r.State, RankerStep: int64(r.RankerStep), RankerState: r.RankerState,
		Data: r.Data, AsOfMs: r.AsOfMS, Popular: r.Popular, DefaultFeatures: r.DefaultFeatures, RecentActionsMissing: r.RecentActionsMissing,
		Request: r.Request, Experiment: r.Experiment, Arm: r.Arm, IgnoredFeatures: r.IgnoredFeatures, DroppedPins: r.DroppedPins,
	}
	items := make([]servingpb.Recommendation, len(r.Items))
	out.Items = make([]*servingpb.Recommendation, 0, len(items))
	for k, i := range r.Items {
		items[k] = servingpb.Recommendation{Item: i.Item, Score: i.Score, Text: i.Text, Had: int32(i.Had), FoundAt: int32(i.FoundAt), Labels: i.Labels.ByName()}
		item := &items[k]
		item.PlacedBy = i.PlacedBy
		for _, b := range i.Because {
			item.Because = append(item.Because, &servingpb.Reason{Item: b.Item, Text: b.Text, Similarity: b.Similarity, Times: int32(b.Times)})
		}
		out.Items = append(out.Items, item)
	}
	return out
}
