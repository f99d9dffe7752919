package api

import (
	"errors"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/coordinator/client"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

func TestNodesThatAreNoMembers(t *testing.T) {
	node := func(self, leader, members, cluster string) client.Description {
		r := &rpcpb.ClusterResponse{SelfId: self, LeaderId: leader, Member: members != "", Lineage: &rpcpb.Lineage{Id: cluster}}
		for _, id := range members {
			r.Coordinators = append(r.Coordinators, &rpcpb.CoordinatorInfo{Id: string(id), Voter: true})
		}
		return client.Description{Address: self, Cluster: r}
	}
	for name, c := range map[string]struct {
		leader, members string             // as a and b see them
		third           client.Description // only this one may be marked
		says            string
	}{
		"healthy":                       {"a", "abc", node("c", "a", "abc", "x"), ""},
		"a deposed leader":              {"a", "abc", node("c", "c", "abc", "x"), ""},
		"an empty node":                 {"a", "ab", node("c", "", "", ""), ""},
		"a member of an older version":  {"a", "abc", node("c", "a", "abc", ""), ""},
		"removed":                       {"a", "ab", node("c", "", "abc", "x"), "has no vote"},
		"removed, and nobody leads":     {"", "ab", node("c", "", "abc", "x"), ""},
		"started without its peers":     {"a", "abd", node("c", "c", "c", "y"), "different cluster than a"},
		"the same, in an older version": {"a", "abd", node("c", "c", "c", ""), "different cluster than a"},
	} {
		all := []client.Description{
			c.third, node("a", c.leader, c.members, "x"), node("b", c.leader, c.members, "x"), {Err: errors.New("away")},
		}
		for i, says := range []string{c.says, "", ""} {
			got := explainNotMember(findReference(all), all[i].Cluster)
			if (got == "") != (says == "") || !strings.Contains(got, says) {
				t.Errorf("%s: node %s has the mark %q; expected %q", name, all[i].Address, got, says)
			}
		}
	}
}
