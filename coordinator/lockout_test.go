package coordinator

import (
	"bytes"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/coordinator/client"
	"github.com/ringleader-dev/ringleader/coordinator/state"
	"github.com/ringleader-dev/ringleader/internal/identity"
)

func TestLockOutByName(t *testing.T) {
	testCluster(t, 3, func(t *testing.T, c *cluster) {
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		admitted := func(when string, want bool, clients ...*client.Client) {
			t.Helper()
			for i, cl := range clients {
				if _, err := cl.List(t.Context()); (err == nil) != want || err != nil && !strings.Contains(err.Error(), "revoked") {
					t.Errorf("%s, client %d: %v", when, i, err)
				}
			}
		}
		unused, _ := c.person(identity.Admin, "sam", "")
		lost, token := c.person(identity.Submitter, "sam", "")
		other, _ := c.person(identity.Submitter, "samuel", "")
		must(c.tool.RevokeToken(t.Context(), token.Serial, token.Name))
		admitted("after the revocation of another token", true, unused)
		for range 2 {
			must(c.tool.LockOut(t.Context(), "sam"))
		}
		c.stopNode(c.waitForLeader().Addr())
		later, _ := c.person(identity.Viewer, "sam", "")
		admitted("another name", true, other)
		admitted("locked out", false, unused, lost, later)
		_, err := later.List(t.Context())
		wantAnswer(t, err, "its name is locked out")
		if tokens, err := c.tool.ListTokens(t.Context()); err != nil || tokens[0].Serial != "" || tokens[0].Name != "sam" || tokens[1].Serial == "" {
			t.Errorf("tokens %v, %v; want the name once", tokens, err)
		}
		backup, err := c.tool.BackUp(t.Context())
		must(err)
		if s, err := state.ReadSnapshot(bytes.NewReader(backup)); err != nil || s.View().LockOut("sam") == nil {
			t.Errorf("the backup does not lock the name out: %v", err)
		}
		must(c.tool.Admit(t.Context(), "sam"))
		c.waitForEqualReplicas() // each coordinator checks tokens against its own state
		admitted("admitted again", true, unused, later)
		admitted("revoked by its number", false, lost)
		if err := c.tool.LockOut(t.Context(), ""); err == nil {
			t.Error("an empty name is locked out")
		}
	})
}
