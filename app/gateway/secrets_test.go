package gateway

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
)

func TestSecretsOverHTTP(t *testing.T) {
	s := newSite(t, nil)
	const body = `{"value": "hunter2"}`
	s.want(http.StatusOK, "PUT", "/v1/queues/ads", `{}`)
	answers := []any{
		s.want(http.StatusOK, "PUT", "/v1/secrets/HF_TOKEN?person=ada", body),
		s.want(http.StatusOK, "PUT", "/v1/secrets/HF_TOKEN?queue=ads", body),
		s.want(http.StatusBadRequest, "PUT", "/v1/secrets/PATH", body),
		s.want(http.StatusBadRequest, "PUT", "/v1/secrets/A", `{"hunter2": 1}`),
		s.want(http.StatusBadRequest, "PUT", "/v1/secrets/A", `{"value": ""}`),
		s.want(http.StatusBadRequest, "PUT", "/v1/secrets/A?person=ada&queue=ads", body),
	}
	s.want(http.StatusNoContent, "DELETE", "/v1/secrets/HF_TOKEN?person=ada", "")
	s.want(http.StatusNotFound, "DELETE", "/v1/secrets/HF_TOKEN?person=ada", "")
	left := s.want(http.StatusOK, "GET", "/v1/secrets", "")["secrets"].([]any)
	if len(left) != 1 || left[0].(map[string]any)["queue"] != "ads" {
		t.Errorf("secrets %v, want the one of the queue", left)
	}
	if text := fmt.Sprint(answers, left); strings.Contains(text, "hunter2") {
		t.Errorf("the answers have the value: %s", text)
	}
}
