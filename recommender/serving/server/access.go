package server

import (
	"crypto/sha256"
	"crypto/subtle"
	"net/http"

	"github.com/ringleader-dev/ringleader/internal/loopback"
)

// checkCaller refuses requests without the password. A server without a password listens on a
// loopback address. It refuses requests that name another host, because a web page can make the
// browser of this machine send such requests (DNS rebinding). Requests from pages of other sites
// are refused too.
func (s *server) checkCaller(next http.Handler) http.Handler {
	want := sha256.Sum256([]byte(s.Password))
	return http.NewCrossOriginProtection().Handler(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if s.Password == "" {
			if !loopback.IsHost(r.Host) {
				s.writeError(w, r, refuse(http.StatusForbidden, "host %q: a server without a password answers only requests to localhost", r.Host))
				return
			}
		} else if _, password, _ := r.BasicAuth(); !equalsHash(password, want) {
			w.Header().Set("WWW-Authenticate", `Basic realm="ringleader", charset="UTF-8"`)
			s.writeError(w, r, refuse(http.StatusUnauthorized, "want the password of the server, with any user name"))
			return
		}
		next.ServeHTTP(w, r)
	}))
}

// equalsHash compares in a time that does not depend on the password.
func equalsHash(password string, want [sha256.Size]byte) bool {
	got := sha256.Sum256([]byte(password))
	return subtle.ConstantTimeCompare(got[:], want[:]) == 1
}
