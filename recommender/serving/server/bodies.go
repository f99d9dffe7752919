package server

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"reflect"
	"strconv"
	"sync"
	"sync/atomic"

	"encoding/json/jsontext"
	"encoding/json/v2"

	"github.com/ringleader-dev/ringleader/dataset/served"
)

const (
	// maxBody leaves 32 bytes for each value of a request with the most candidates and features.
	maxBody        = 64 << 20
	maxActionsBody = 1 << 20
	maxBodies      = 4 * maxBody // of all requests that are being read or answered
)

// limitRequests refuses requests while there are most others, or while all bodies together are too
// large, so that slow clients cannot use up the memory.
func (s *server) limitRequests(most int, next http.Handler) http.Handler {
	slots := make(chan struct{}, most)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		select {
		case slots <- struct{}{}:
			defer func() { <-slots }()
		default:
			s.writeError(w, r, errOverloaded)
			return
		}
		body := &countedBody{ReadCloser: r.Body, all: &s.bodyBytes}
		defer func() { s.bodyBytes.Add(-body.own.Load()) }()
		counted := *r
		counted.Body = body
		next.ServeHTTP(w, &counted)
	})
}

// countedBody counts bytes as they arrive, so a client that only announces a large body keeps no
// other one out.
type countedBody struct {
	io.ReadCloser
	all *atomic.Int64
	own atomic.Int64
}

func (b *countedBody) Read(to []byte) (int, error) {
	n, err := b.ReadCloser.Read(to)
	b.own.Add(int64(n))
	if b.all.Add(int64(n)) > maxBodies {
		return 0, errOverloaded
	}
	return n, err
}

// buffers has the memory for the texts of requests and answers.
var buffers = sync.Pool{New: func() any { return new(bytes.Buffer) }}

func takeBuffer() *bytes.Buffer { return buffers.Get().(*bytes.Buffer) }

// returnBuffer leaves an unusually large buffer to the garbage collector.
func returnBuffer(b *bytes.Buffer) {
	if b.Reset(); b.Cap() <= 4<<20 {
		buffers.Put(b)
	}
}

// bodyOptions accept what the standard library's first decoder accepts, apart from unknown fields.
var bodyOptions = json.JoinOptions(json.RejectUnknownMembers(true), json.MatchCaseInsensitiveNames(true),
	jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true), limitActions)

func decodeBody(w http.ResponseWriter, r *http.Request, limit int64, request any) error {
	buffer := takeBuffer()
	defer returnBuffer(buffer) // the decoder copies what it keeps
	_, err := buffer.ReadFrom(http.MaxBytesReader(w, r.Body, limit))
	body := buffer.Bytes()
	switch {
	case errors.As(err, new(*http.MaxBytesError)):
		return refuse(http.StatusRequestEntityTooLarge, "the request has more than %d bytes", limit)
	case errors.Is(err, os.ErrDeadlineExceeded):
		return refuse(http.StatusRequestTimeout, "the body has not arrived within %v", readLimit)
	case errors.Is(err, errOverloaded):
		return err
	case err != nil:
		return badRequest("body: %v", err)
	case len(body) == 0:
		return badRequest("body: it is empty: want a JSON object")
	}
	if err := json.Unmarshal(body, request, bodyOptions); errors.Is(err, errManyActions) {
		return errManyActions
	} else if err != nil {
		return badRequest("body: %s", describeJSONError(err))
	}
	return nil
}

// describeJSONError describes an error of a JSON body without the names of Go types.
func describeJSONError(err error) string {
	if syntax, ok := errors.AsType[*jsontext.SyntacticError](err); ok {
		return fmt.Sprintf("%v, at byte %d", syntax.Err, syntax.ByteOffset)
	}
	wrong, ok := errors.AsType[*json.SemanticError](err)
	if !ok {
		return err.Error()
	}
	var field string
	for token := range wrong.JSONPointer.Tokens() {
		if _, err := strconv.Atoi(token); err == nil {
			field += "[" + token + "]"
		} else if field != "" {
			field += "." + token
		} else {
			field = token
		}
	}
	if errors.Is(err, json.ErrUnknownName) {
		return fmt.Sprintf("unknown field %q", field)
	} else if errors.Is(err, served.ErrValue) {
		return fmt.Sprintf("%s %v", field, wrong.Err)
	}
	got := jsonKinds[wrong.JSONKind]
	if len(wrong.JSONValue) > 0 {
		got += " " + string(wrong.JSONValue)
	}
	return fmt.Sprintf("%s: got %s, want %s", cmp.Or(field, "request"), got, cmp.Or(goKinds[wrong.GoType.Kind()], "a JSON object"))
}

var (
	jsonKinds = map[jsontext.Kind]string{'t': "bool", 'f': "bool", '"': "string", '0': "number", '{': "object", '[': "array"}
	goKinds   = map[reflect.Kind]string{
		reflect.Int: "a whole number", reflect.Int64: "a whole number", reflect.Float32: "a number", reflect.Float64: "a number",
		reflect.String: "a string", reflect.Bool: "true or false", reflect.Slice: "a list",
	}
)
