package gateway

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/ringleader-dev/ringleader/coordinator/client"
	"github.com/ringleader-dev/ringleader/internal/identity"
)

// session is a caller's connection to the coordinators, in which the caller's own token counts.
type session struct {
	*client.Client
	name string
	role identity.Role

	// The sessions' lock guards the fields below.
	users  int       // requests in progress
	used   time.Time // end of the last request
	proved time.Time // when a coordinator accepted the token
}

// sessions keeps the connections of callers, since a handshake costs more than a call.
type sessions struct {
	coordinators []string

	mu     sync.Mutex
	open   map[string]*session // by secret
	closed bool
}

const (
	maxSessions = 1000
	idleSession = 10 * time.Minute
	// The coordinators check the token with each call. Some answers need no call, so the gateway
	// asks for a proof after this time.
	proofLasts = 5 * time.Second
)

// acquire returns the session of a secret. The caller must call release.
func (s *sessions) acquire(secret string, identify func(secret string) (*identity.Identity, error)) (*session, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return nil, refuse(http.StatusServiceUnavailable, "the gateway stops")
	}
	x := s.open[secret]
	if x == nil {
		if err := s.makeRoom(); err != nil {
			return nil, err
		}
		who, err := identify(secret)
		if err != nil {
			return nil, err
		}
		cl, err := client.Dial(s.coordinators, who, client.Options{Timeout: callLimit})
		if err != nil {
			return nil, err
		}
		x = &session{Client: cl}
		x.name, x.role = who.Owner()
		s.open[secret] = x
	}
	x.users++
	return x, nil
}

// callLimit bounds the search for a leader. Callers with a web browser wait for it.
const callLimit = 5 * time.Second

// makeRoom closes idle sessions, and the one that was idle longest if there are too many.
func (s *sessions) makeRoom() error {
	oldest := ""
	for secret, x := range s.open {
		if x.users > 0 {
			continue
		}
		if time.Since(x.used) > idleSession {
			s.drop(secret)
		} else if oldest == "" || x.used.Before(s.open[oldest].used) {
			oldest = secret
		}
	}
	if len(s.open) < maxSessions {
		return nil
	}
	if oldest == "" {
		return refuse(http.StatusServiceUnavailable, "%d other callers are connected", len(s.open))
	}
	s.drop(oldest)
	return nil
}

func (s *sessions) drop(secret string) {
	_ = s.open[secret].Close() // no call is in progress
	delete(s.open, secret)
}

func (s *sessions) release(x *session) {
	s.mu.Lock()
	defer s.mu.Unlock()
	x.users--
	x.used = time.Now()
}

// prove returns an error unless a coordinator has accepted the caller's token lately. Any
// coordinator can do so, also without a leader.
func (s *sessions) prove(ctx context.Context, x *session) error {
	s.mu.Lock()
	proved := time.Since(x.proved) < proofLasts
	s.mu.Unlock()
	if proved {
		return nil
	}
	return s.proveAgain(ctx, x)
}

// proveAgain is prove without regard to an earlier proof.
func (s *sessions) proveAgain(ctx context.Context, x *session) (err error) {
	for _, address := range s.coordinators {
		if _, err = x.ClusterAt(ctx, address); err == nil {
			s.mu.Lock()
			defer s.mu.Unlock()
			x.proved = time.Now()
			return nil
		} else if status.Code(err) == codes.PermissionDenied {
			break // the token has expired or was revoked, and the next coordinator may be down
		}
	}
	return err
}

func (s *sessions) close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	var errs []error
	for secret, x := range s.open {
		errs = append(errs, x.Close())
		delete(s.open, secret)
	}
	return errors.Join(errs...)
}

// identifyToken returns the identity of a person's token. A cluster key is refused: it could do
// everything, and should not travel through browsers and proxies.
func identifyToken(text string) (*identity.Identity, error) {
	if !strings.HasPrefix(text, "rlt1.") {
		return nil, refuse(http.StatusUnauthorized,
			"want a person's token, which `ringleader token issue` makes from the cluster key")
	}
	ring, err := identity.NewKeyring(identity.Secret(text))
	if err != nil {
		return nil, refuse(http.StatusUnauthorized, "token: %v", err)
	}
	who, err := ring.Person(ring.Token().Name)
	if err != nil {
		return nil, fmt.Errorf("read token: %w", err)
	}
	return who, nil
}
