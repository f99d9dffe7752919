package gateway

import (
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/gateway/api"
)

func TestPageOfARunHidesCredentials(t *testing.T) {
	spec := `{"what":{"program":{"config":{"args":["--hub_token","private","--lr","1e3"]}}}}`
	var page strings.Builder
	if err := (&Run{Job: api.Job{Spec: []byte(spec)}}).WritePage(&page); err != nil {
		t.Fatal(err)
	}
	if text := page.String(); strings.Contains(text, "private") || !strings.Contains(text, "1e3") {
		t.Errorf("want the arguments without the token:\n%s", text)
	}
}
