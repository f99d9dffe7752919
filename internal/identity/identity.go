// Package identity proves the role of this process to others, and verifies the roles of its peers.
// It needs only the secret in the token file. Each process derives the certificate authorities
// (CAs) of its cluster from the cluster key, and makes its own certificate in memory. So operators
// issue, copy and renew no certificates. Both sides of every connection prove their roles with TLS
// 1.3, and never send the secret. The CA that signed a certificate decides the role, never a name
// in the certificate.
//
// Begin with Open. Its Keyring makes the Identity of a process, which dials and accepts.
package identity

import (
	"context"
	"crypto/tls"
	"fmt"
	"slices"
	"sync"

	"google.golang.org/grpc/peer"

	"github.com/ringleader-dev/ringleader/internal/printable"
)

// Role decides what a caller may do; see permissions.
type Role string

// The roles. Processes of the first two prove theirs with the cluster key or a worker key, people
// with a token or the cluster key.
const (
	Coordinator Role = "coordinator"
	Worker      Role = "worker"
	Viewer      Role = "viewer"
	Submitter   Role = "submitter"
	Admin       Role = "admin"
)

func (r Role) isPersons() bool { return slices.Contains([]Role{Viewer, Submitter, Admin}, r) }

// Caller describes the other end of a connection. The name of a caller with a token is the
// token's; all other names are only what the caller says.
type Caller struct {
	Role  Role
	Name  string
	Token *Token // nil: the caller has a key
	key   pin    // the authority that belongs to the caller's secret
}

// AuthType implements credentials.AuthInfo.
func (Caller) AuthType() string { return "ringleader" }

func (c Caller) String() string { return fmt.Sprintf("%s %s", c.Role, printable.Escape(c.Name)) }

// CallerOf returns the caller of a gRPC call. Without a proof, the caller has no role.
func CallerOf(ctx context.Context) Caller {
	if p, ok := peer.FromContext(ctx); ok {
		if c, ok := p.AuthInfo.(Caller); ok {
			return c
		}
	}
	return Caller{}
}

// Identity is the role and the name that this process proves to others.
type Identity struct {
	ring        *Keyring
	role        Role
	name        string
	serverNames []string

	mu    sync.Mutex
	keys  *keys // from which the certificates were made
	certs []tls.Certificate
}

// Coordinator is the identity of the coordinator with a Raft id. Others can ask for the id as the
// name of the server.
func (k *Keyring) Coordinator(id string) (*Identity, error) {
	return k.newIdentity(Coordinator, id, id)
}

// Worker is the identity of a worker.
func (k *Keyring) Worker(name string) (*Identity, error) { return k.newIdentity(Worker, name) }

// Person is the identity of a person. With a cluster key the person is an administrator, and the
// name is used; a token says both.
func (k *Keyring) Person(name string) (*Identity, error) { return k.newIdentity(Admin, name) }

func (k *Keyring) newIdentity(role Role, name string, serverNames ...string) (*Identity, error) {
	i := &Identity{ring: k, role: role, name: name, serverNames: serverNames}
	_, _, err := i.currentCertificates()
	return i, err
}

// Reload reads the token file if it has changed. Handshakes do that too.
func (i *Identity) Reload() { i.ring.currentKeys() }

// Knows tells whether the secret with which a caller proved its role was in the token file at the
// last reading.
func (i *Identity) Knows(c Caller) bool {
	return slices.ContainsFunc(i.ring.keys.Load().credentials,
		func(own *credential) bool { return own.coordinators == c.key })
}

// String returns the role and the name.
func (i *Identity) String() string { return fmt.Sprintf("%s %s", i.role, printable.Escape(i.name)) }

// Owner returns the name that coordinators record for this person, and the role.
func (i *Identity) Owner() (name string, role Role) {
	if t := i.ring.Token(); t != nil {
		return t.Name, t.Role
	}
	return i.name, i.role
}

// Queue returns the queue of this process's token, or "".
func (i *Identity) Queue() string {
	if t := i.ring.Token(); t != nil {
		return t.Queue
	}
	return ""
}

// currentCertificates returns the certificates of this process, one for each secret, and the
// secrets.
func (i *Identity) currentCertificates() ([]tls.Certificate, *keys, error) {
	now := i.ring.currentKeys()
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.keys == now {
		return i.certs, now, nil
	}
	var certs []tls.Certificate
	for _, c := range now.credentials {
		cert, err := c.makeCertificate(i.role, i.name, i.serverNames)
		if err != nil {
			return nil, nil, err
		}
		certs = append(certs, cert)
	}
	i.keys, i.certs = now, certs
	return certs, now, nil
}
