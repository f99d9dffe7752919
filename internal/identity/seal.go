package identity

import (
	"crypto/aes"
	"crypto/cipher"
	"encoding/hex"
	"errors"
	"slices"

	"github.com/ringleader-dev/ringleader/proto/logpb"
)

// sealingKey encrypts the secrets of jobs. Only a cluster key has one: a worker key does not lead
// to it.
type sealingKey struct {
	id   string
	aead cipher.AEAD
}

func newSealingKey(clusterKey []byte) (*sealingKey, error) {
	block, err := aes.NewCipher(deriveSecret(clusterKey, "secrets of jobs"))
	if err != nil {
		return nil, err
	}
	aead, err := cipher.NewGCMWithRandomNonce(block)
	return &sealingKey{hex.EncodeToString(deriveSecret(clusterKey, "id of the key for secrets")[:8]), aead}, err
}

// listSealingKeys returns the keys of the token file.
func (k *keys) listSealingKeys() (all []*sealingKey) {
	for _, c := range k.credentials {
		if c.sealing != nil {
			all = append(all, c.sealing)
		}
	}
	return all
}

// Sealer seals values with the cluster keys of one reading of the token file.
type Sealer struct {
	present []*sealingKey
	// The file had these keys since the process began. They only open seals, so that no secret is
	// lost if the steps of a change of keys follow each other at once.
	former []*sealingKey
}

// Sealer returns a sealer with the present keys.
func (k *Keyring) Sealer() Sealer {
	now := k.currentKeys()
	return Sealer{now.listSealingKeys(), now.former}
}

// Seal encrypts a value with AES-256-GCM, once for each key. Open needs the same label.
func (s Sealer) Seal(label string, value []byte) (seals []*logpb.Seal) {
	for _, key := range s.present {
		seals = append(seals, &logpb.Seal{KeyId: key.id, Box: key.aead.Seal(nil, nil, value, []byte(label))})
	}
	return seals
}

// ErrSealed says that no key opens a value.
var ErrSealed = errors.New("it is sealed with a cluster key that the leader does not have")

// Open returns the value of seals, or ErrSealed.
func (s Sealer) Open(label string, seals []*logpb.Seal) ([]byte, error) {
	for _, key := range slices.Concat(s.present, s.former) {
		for _, seal := range seals {
			if seal.KeyId != key.id {
				continue
			}
			if value, err := key.aead.Open(nil, nil, seal.Box, []byte(label)); err == nil {
				return value, nil
			}
		}
	}
	return nil, ErrSealed
}

// IsCurrent reports whether Seal would use the same keys as these seals have.
func (s Sealer) IsCurrent(seals []*logpb.Seal) bool {
	return slices.EqualFunc(s.present, seals, func(key *sealingKey, seal *logpb.Seal) bool { return key.id == seal.KeyId })
}
