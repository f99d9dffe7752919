package gateway

import (
	"bufio"
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/internal/identity"
	"github.com/ringleader-dev/ringleader/internal/uploads"
)

// TestStalledUploadsStopNoOtherPerson: the server asks for each body of ada, and gets none.
func TestStalledUploadsStopNoOtherPerson(t *testing.T) {
	const form = "multipart/form-data; boundary=b"
	s := newSite(t, forTokens)
	ada := s.newToken(identity.Submitter, "ada")
	for range uploads.PerPerson {
		conn, err := net.Dial("tcp", strings.TrimPrefix(s.url, "http://"))
		noError(t, err)
		defer conn.Close()
		fmt.Fprintf(conn, "POST /v1/jobs HTTP/1.1\r\nHost: gateway\r\nAuthorization: Bearer %s\r\nContent-Type: %s\r\n"+
			"Content-Length: 100000\r\nExpect: 100-continue\r\n\r\n", ada, form)
		if line, err := bufio.NewReader(conn).ReadString('\n'); !strings.Contains(line, "100 Continue") {
			t.Fatalf("%q, %v", line, err)
		}
	}
	s.token = s.newToken(identity.Submitter, "bo")
	s.want(http.StatusCreated, "POST", "/v1/jobs", "--b\r\nContent-Disposition: form-data; name=job\r\n\r\n"+
		"{what: {steps: 1, program: {file: a.py, source: pass}}, how: {store: /stores/bo}}\r\n--b--\r\n", "Content-Type", form)
}
