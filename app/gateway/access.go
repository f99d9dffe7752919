package gateway

import (
	"crypto/sha256"
	"crypto/subtle"
	"net"
	"net/http"
	"strings"

	"github.com/ringleader-dev/ringleader/internal/identity"
	"github.com/ringleader-dev/ringleader/internal/loopback"
)

// protect refuses changes that a page of another site makes a browser send. A gateway on a person's
// own machine answers only requests to the loopback, since a name of another site may point there
// (DNS rebinding).
func (g *Gateway) protect(next http.Handler) http.Handler {
	origins := http.NewCrossOriginProtection()
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		h.Set("Content-Security-Policy", "default-src 'self'; img-src 'self' data:; object-src 'none'; "+
			"frame-ancestors 'none'; base-uri 'none'; form-action 'self'")
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("Referrer-Policy", "same-origin")
		if g.Person != nil && !loopback.IsHost(r.Host) {
			writeProblem(w, r, refuse(http.StatusForbidden,
				"host %q: this gateway answers only requests to localhost", r.Host))
			return
		}
		if err := origins.Check(r); err != nil {
			writeProblem(w, r, refuse(http.StatusForbidden,
				"a page of another site (origin %q) cannot change this cluster", r.Header.Get("Origin")))
			return
		}
		next.ServeHTTP(w, r)
	})
}

// withSession calls answer for callers that show a token, or the key of the person's own gateway.
// The token is in the header Authorization, or in the cookie that the login form sets.
func (g *Gateway) withSession(
	answer answerer, writeError func(http.ResponseWriter, *http.Request, error),
) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s, err := g.openSession(g.readSecret(r))
		if err == nil {
			defer g.sessions.release(s)
			r.Body = http.MaxBytesReader(w, r.Body, limitBody(r))
			if err = g.sessions.prove(r.Context(), s); err == nil {
				err = answer(w, r, s)
			}
		}
		if err != nil {
			writeError(w, r, err)
		}
	})
}

const maxBody = 1 << 20

// openSession returns the session of a secret, which no coordinator has checked yet.
func (g *Gateway) openSession(secret string) (*session, error) {
	if secret == "" {
		return nil, refuse(http.StatusUnauthorized, "want a token in the header Authorization: Bearer TOKEN")
	}
	if g.Person == nil {
		return g.sessions.acquire(secret, identifyToken)
	}
	given, want := sha256.Sum256([]byte(secret)), sha256.Sum256([]byte(g.Key))
	if subtle.ConstantTimeCompare(given[:], want[:]) == 0 {
		return nil, refuse(http.StatusUnauthorized, "want the key that is in the link to this page")
	}
	return g.sessions.acquire("", func(string) (*identity.Identity, error) { return g.Person, nil })
}

func (g *Gateway) readSecret(r *http.Request) string {
	if scheme, secret, _ := strings.Cut(r.Header.Get("Authorization"), " "); strings.EqualFold(scheme, "Bearer") {
		return strings.TrimSpace(secret)
	}
	if c, err := r.Cookie(cookieName(r)); err == nil {
		return c.Value
	}
	return ""
}

// cookieName differs for the gateways of a host, since browsers do not keep the cookies of its
// ports apart.
func cookieName(r *http.Request) string {
	_, port, _ := net.SplitHostPort(r.Host) // without a port: the scheme's own
	return "ringleader" + port
}

// setCookie makes the browser show a secret. An empty secret deletes the cookie.
func (g *Gateway) setCookie(w http.ResponseWriter, r *http.Request, secret string) {
	c := &http.Cookie{
		Name: cookieName(r), Value: secret, Path: "/", HttpOnly: true, Secure: g.TLS, SameSite: http.SameSiteStrictMode,
	}
	if secret == "" {
		c.MaxAge = -1
	}
	http.SetCookie(w, c)
}
