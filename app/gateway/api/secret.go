package api

import (
	"time"

	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// Secret describes a secret of a person or of a queue, without its value.
type Secret struct {
	Name   string    `json:"name"`
	Person string    `json:"person,omitempty"`
	Queue  string    `json:"queue,omitempty"`
	Set    time.Time `json:"set"`
	SetBy  string    `json:"set_by"`
	// The secret is sealed with a cluster key that the leader does not have.
	Unreadable bool `json:"unreadable,omitempty"`
}

// DescribeSecrets converts the descriptions that coordinators send. The result is not nil.
func DescribeSecrets(secrets ...*rpcpb.SecretInfo) []Secret {
	list := make([]Secret, 0, len(secrets))
	for _, s := range secrets {
		list = append(list, Secret{s.Name, s.Person, s.Queue, time.UnixMilli(s.SetMs).UTC(), s.SetBy, s.Unreadable})
	}
	return list
}
