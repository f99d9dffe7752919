package identity

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"strings"
)

// credential is one line of a token file, with all that is derived from the line. A credential
// never changes.
type credential struct {
	kind         string              // cluster key, worker key or token
	authorities  map[Role]*authority // that can sign for the process
	coordinators pin                 // of the coordinators' authority
	people       []byte              // key of the HMAC of people's tokens; only of a cluster key
	worker       []byte              // the part that workers need; only of a cluster key
	sealing      *sealingKey         // only of a cluster key
	token        *Token              // only of a person's token
	person       tls.Certificate     // that proves the token
}

func parseCredential(s Secret) (*credential, error) {
	switch {
	case strings.HasPrefix(string(s), clusterPrefix):
		key, err := decodeSecret(clusterPrefix, s)
		if err != nil || len(key) != keySize {
			return nil, fmt.Errorf("cluster key: %w", errMistyped)
		}
		return newClusterCredential(key)
	case strings.HasPrefix(string(s), workerPrefix):
		data, err := decodeSecret(workerPrefix, s)
		if err != nil || len(data) != keySize+len(pin{}) {
			return nil, fmt.Errorf("worker key: %w", errMistyped)
		}
		return newWorkerCredential(data[:keySize], pin(data[keySize:]))
	case strings.HasPrefix(string(s), personPrefix):
		data, err := decodeSecret(personPrefix, s)
		if err != nil || len(data) < keySize {
			return nil, fmt.Errorf("token: %w", errMistyped)
		}
		return newPersonCredential(data[:keySize], data[keySize:])
	}
	if err := checkPlain(s); err != nil {
		return nil, fmt.Errorf("cluster key: %w", err)
	}
	return newClusterCredential([]byte(s))
}

func newClusterCredential(key []byte) (*credential, error) {
	coordinators, err := newAuthority(key, Coordinator)
	if err != nil {
		return nil, err
	}
	admins, err := newAuthority(key, Admin)
	if err != nil {
		return nil, err
	}
	worker := deriveSecret(key, "worker")
	c, err := newWorkerCredential(worker, coordinators.pin)
	if err != nil {
		return nil, err
	}
	c.kind, c.worker, c.people = "cluster key", worker, deriveSecret(key, "tokens of people")
	c.authorities[Coordinator], c.authorities[Admin] = coordinators, admins
	c.sealing, err = newSealingKey(key)
	return c, err
}

func newWorkerCredential(secret []byte, coordinators pin) (*credential, error) {
	workers, err := newAuthority(secret, Worker)
	if err != nil {
		return nil, err
	}
	return &credential{kind: "worker key", authorities: map[Role]*authority{Worker: workers}, coordinators: coordinators}, nil
}

func newPersonCredential(mac, claims []byte) (*credential, error) {
	t, err := parseToken(claims)
	if err != nil {
		return nil, err
	}
	c := &credential{kind: "token", coordinators: pin(t.Pin), token: &t}
	c.person, err = personCertificate(mac, claims)
	return c, err
}

// pinOf is the authority that servers of a role must belong to.
func (c *credential) pinOf(servers Role) (pin, bool) {
	if servers == Coordinator {
		return c.coordinators, true
	}
	a := c.authorities[servers]
	if a == nil {
		return pin{}, false
	}
	return a.pin, true
}

// makeCertificate makes the certificate that a process of the role shows.
func (c *credential) makeCertificate(role Role, name string, serverNames []string) (tls.Certificate, error) {
	if role == Admin && c.token != nil { // a person is what the token says
		return c.person, nil
	}
	a := c.authorities[role]
	if a == nil {
		return tls.Certificate{}, fmt.Errorf("the token file has a %s, which is not enough for the role %s", c.kind, role)
	}
	return a.issueCertificate(name, serverNames...)
}

var errUnknownKey = errors.New("its certificate was made with another key")

// identifyCaller finds out whose certificate a caller showed.
func (c *credential) identifyCaller(leaf *x509.Certificate) (Caller, error) {
	for _, a := range c.authorities {
		if bytes.Equal(leaf.RawIssuer, a.cert.RawSubject) {
			return Caller{Role: a.role, Name: leaf.Subject.CommonName, key: c.coordinators}, a.verifyLeaf(leaf)
		}
	}
	if c.people == nil || !strings.HasPrefix(leaf.Subject.CommonName, "{") {
		return Caller{}, errUnknownKey
	}
	t, err := verifyPerson(c.people, leaf)
	return Caller{Role: t.Role, Name: t.Name, Token: &t, key: c.coordinators}, err
}
