package state

import (
	"fmt"
	"iter"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/ringleader-dev/ringleader/proto/logpb"
)

// Bounds on secrets. Replicas must agree on them, as on the other bounds.
const (
	MaxSecrets    = 10_000
	MaxOwnSecrets = 100 // of one person or queue
)

// SecretKey identifies a secret of a person or of a queue. Sealed values depend on it, so its form
// cannot change.
func SecretKey(person, queue, name string) string { return queue + "\x00" + person + "\x00" + name }

func keyOfSecret(s *logpb.Secret) string { return SecretKey(s.GetPerson(), s.GetQueue(), s.GetName()) }

// Secrets iterates over the secrets of people, and then over those of queues, in order of name.
func (v View) Secrets() iter.Seq[*logpb.Secret] { return v.secrets.values() }

// Secret returns a secret of a person or of a queue, or nil.
func (v View) Secret(person, queue, name string) *logpb.Secret {
	s, _ := v.secrets.get(SecretKey(person, queue, name))
	return s
}

// listSecretKeys returns the keys of all secrets of a person or of a queue.
func (v View) listSecretKeys(person, queue string) (keys []string) {
	prefix := SecretKey(person, queue, "")
	for key := range v.secrets.from(prefix) {
		if !strings.HasPrefix(key, prefix) {
			break
		}
		keys = append(keys, key)
	}
	return keys
}

// changeSecret sets, reseals or deletes a secret.
func (s *State) changeSecret(index uint64, ms int64, c *logpb.SecretChanged) (Result, error) {
	v, next := &s.view, proto.CloneOf(c.GetSecret())
	old, _ := v.secrets.get(keyOfSecret(next))
	switch {
	case old == nil && (c.Deleted || c.Resealed):
		return Result{}, ErrNotFound
	case c.Deleted:
		v.secrets = v.secrets.without(keyOfSecret(old))
		return Result{}, nil
	case next.GetName() == "" || (next.Person == "") == (next.Queue == "") || len(next.Seals) == 0:
		return Result{}, fmt.Errorf("%w: want a name, a value, and a person or a queue", ErrInvalid)
	case c.Resealed && next.Index != old.Index:
		return Result{}, fmt.Errorf("%w: another change came first", ErrStale)
	case c.Resealed:
		ms, next.SetBy = old.SetMs, old.SetBy
	case !v.hasQueue(next.Queue):
		return Result{}, fmt.Errorf("%w: queue %q does not exist; create it with ringleader queue set", ErrInvalid, next.Queue)
	case old == nil && (v.secrets.length >= MaxSecrets || len(v.listSecretKeys(next.Person, next.Queue)) >= MaxOwnSecrets):
		return Result{}, fmt.Errorf("%w: at most %d secrets for each person or queue, and %d in all", ErrFull, MaxOwnSecrets, MaxSecrets)
	}
	next.SetMs, next.Index = ms, index
	v.secrets = v.secrets.with(keyOfSecret(next), next)
	return Result{}, nil
}
