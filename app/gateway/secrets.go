package gateway

import (
	"errors"
	"net/http"

	"github.com/ringleader-dev/ringleader/app/gateway/api"
	"github.com/ringleader-dev/ringleader/internal/strictjson"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

func listSecrets(r *http.Request, s *session) (any, error) {
	secrets, err := s.ListSecrets(r.Context())
	return map[string]any{"secrets": api.DescribeSecrets(secrets...)}, err
}

// putSecret creates or replaces a secret. Unlike readBody, it quotes no part of a bad body.
func putSecret(r *http.Request, s *session) (any, error) {
	var body struct {
		Value string `json:"value"`
	}
	if err := strictjson.Decode(r.Body, &body); errors.As(err, new(*http.MaxBytesError)) {
		return nil, err
	} else if err != nil {
		return nil, refuse(http.StatusBadRequest, `body: want {"value": TEXT}`)
	}
	q := r.URL.Query()
	secret, err := s.SetSecret(r.Context(), &rpcpb.SetSecretRequest{
		Name: r.PathValue("name"), Person: q.Get("person"), Queue: q.Get("queue"), Value: []byte(body.Value),
	})
	if err != nil {
		return nil, err
	}
	return api.DescribeSecrets(secret)[0], nil
}

func deleteSecret(r *http.Request, s *session) (any, error) {
	q := r.URL.Query()
	return nil, s.DeleteSecret(r.Context(), &rpcpb.DeleteSecretRequest{Name: r.PathValue("name"), Person: q.Get("person"), Queue: q.Get("queue")})
}
