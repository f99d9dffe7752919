package gateway

import (
	_ "embed" // the description of the API
	"net/http"

	"github.com/ringleader-dev/ringleader/app/gateway/api"
)

func listWorkers(r *http.Request, s *session) (any, error) {
	info, err := s.Cluster(r.Context())
	return map[string]any{"workers": api.DescribeAllWorkers(info)}, err
}

func drainWorker(r *http.Request, s *session) (any, error) {
	return nil, s.Drain(r.Context(), r.PathValue("id"))
}

// undrainWorker answers 204 if the worker is attached, and 202 if it is about to attach.
func undrainWorker(w http.ResponseWriter, r *http.Request, s *session) error {
	attached, err := s.Undrain(r.Context(), r.PathValue("id"))
	if err != nil {
		return err
	}
	if attached {
		w.WriteHeader(http.StatusNoContent)
	} else {
		w.WriteHeader(http.StatusAccepted)
	}
	return nil
}

func listCoordinators(r *http.Request, s *session) (any, error) {
	list, err := api.ListCoordinators(r.Context(), s.Client)
	return map[string]any{"coordinators": list}, err
}

//go:embed openapi.json
var specification []byte

func getSpecification(w http.ResponseWriter, _ *http.Request, _ *session) error {
	w.Header().Set("Content-Type", "application/json")
	_, _ = w.Write(specification) // fails only if the client has gone
	return nil
}

func (g *Gateway) getMetrics(w http.ResponseWriter, r *http.Request, _ *session) error {
	if g.Metrics == nil {
		return refuse(http.StatusNotFound, "this gateway has no metrics; those of coordinators do (coordinator --http)")
	}
	g.Metrics.ServeHTTP(w, r)
	return nil
}
