package gateway

import (
	"net/http"
	"strings"
	"testing"
)

func TestDemand(t *testing.T) {
	s := newSite(t, nil)
	check := func(query string, want float64) {
		t.Helper()
		if got := s.want(http.StatusOK, "GET", "/v1/demand?"+query, "")["wanted"]; got != want {
			t.Errorf("%q: %v workers are wanted; want %v", query, got, want)
		}
	}
	check("", 0)
	id := s.want(http.StatusCreated, "POST", "/v1/jobs", newJob("<b>", "/store"))["id"].(string)
	s.want(http.StatusOK, "PATCH", "/v1/jobs/"+id, `{"how": {"workers": {"max": 2}, "where": {"a": "b"}}}`)
	check("device=cpu", 0)
	check("label=a=b&max=0", 0)
	check("label=a=b&max=1", 2)
	check("label=a%3Db&label=c=d&class=any&no_programs=true", 2)
	check("device=cuda&label=a=b", 0)
	for _, query := range []string{"device=tpu", "max=-1", "max=many", "label=a", "labels=a=b", "class=%ff", "no_programs=maybe", "device=cpu&device=cuda"} {
		field, _, _ := strings.Cut(query, "=")
		if p := s.want(http.StatusBadRequest, "GET", "/v1/demand?"+query, ""); p["field"] != field {
			t.Errorf("%s: %v", query, p)
		}
	}
	_, page := s.send("GET", "/workers", "")
	for _, want := range []string{`<td>cpu<td class="n">2<td class="n">0`, "&lt;b&gt;</a>"} {
		if !strings.Contains(page, want) {
			t.Errorf("the page lacks %s:\n%s", want, page)
		}
	}
}
