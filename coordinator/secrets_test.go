package coordinator

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/coordinator/client"
	"github.com/ringleader-dev/ringleader/internal/identity"
	"github.com/ringleader-dev/ringleader/internal/identity/identitytest"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/job/recspec"
	"github.com/ringleader-dev/ringleader/proto/logpb"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// wantAnswer fails the test unless an error has a text, or is nil for an empty text.
func wantAnswer(t *testing.T, err error, want string) {
	t.Helper()
	if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
		t.Fatalf("error %v, want %q", err, want)
	}
}

func setHubToken(t *testing.T, by *client.Client, person, queue, value string) error {
	_, err := by.SetSecret(t.Context(), &rpcpb.SetSecretRequest{Name: "HF_TOKEN", Person: person, Queue: queue, Value: []byte(value)})
	return err
}

// submitWithHubToken submits a program that needs the secret HF_TOKEN to the queue "ads".
func submitWithHubToken(t *testing.T, by *client.Client) (*rpcpb.JobInfo, error) {
	return by.Submit(t.Context(), &rpcpb.SubmitJobRequest{Spec: newSpec(t, func(s *job.Spec) {
		s.What.Program, s.What.Data = job.Program{File: "/train.py", Source: "pass", Examples: 64}, ""
		s.What.Model, s.What.Loss, s.What.Negatives = recspec.Model{}, recspec.Loss{}, recspec.Negatives{}
		s.How.Secrets, s.How.Queue = "HF_TOKEN", "ads"
	})})
}

func TestWhoseSecretsAJobGets(t *testing.T) {
	testCluster(t, 1, func(t *testing.T, c *cluster) {
		ctx := t.Context()
		wantAnswer(t, setHubToken(t, c.tool, "", "ads", "of ads"), "does not exist")
		wantAnswer(t, c.tool.SetQueue(ctx, &rpcpb.Queue{Name: "ads", Share: true}), "")
		ada, _ := c.person(identity.Submitter, "ada", "ads")
		mate, _ := c.person(identity.Submitter, "mate", "ads")
		stranger, _ := c.person(identity.Submitter, "stranger", "")
		wantAnswer(t, setHubToken(t, ada, "", "", "of ada"), "")
		wantAnswer(t, setHubToken(t, mate, "ada", "", "planted"), "only administrators")
		wantAnswer(t, setHubToken(t, mate, "", "ads", "planted"), "only administrators")
		wantAnswer(t, mate.DeleteSecret(ctx, &rpcpb.DeleteSecretRequest{Name: "HF_TOKEN", Person: "ada"}), "only administrators")
		wantAnswer(t, setHubToken(t, ada, "", "", strings.Repeat("x", 10<<20)), "want at most 32768 bytes")
		_, err := submitWithHubToken(t, mate)
		wantAnswer(t, err, `"mate" has no secret HF_TOKEN, nor has queue ads`)
		wantAnswer(t, setHubToken(t, c.tool, "", "ads", "of ads"), "")
		_, err = submitWithHubToken(t, stranger)
		wantAnswer(t, err, "need a valid token of that queue")
		for who, want := range map[*client.Client]int{ada: 2, mate: 1, stranger: 0, c.tool: 2} {
			if list, err := who.ListSecrets(ctx); err != nil || len(list) != want {
				t.Errorf("secrets %v, %v; want %d", list, err, want)
			}
		}

		// Each job gets one assignment, and is cancelled before the next one.
		jobs := map[*client.Client]string{}
		for who, want := range map[*client.Client]string{ada: "of ada", mate: "of ads", c.tool: "of ads"} {
			j, err := submitWithHubToken(t, who)
			wantAnswer(t, err, "")
			w := c.startWorker("worker-of-" + j.Id)
			if got := w.waitForAssign().Secrets; got.GetValues()["HF_TOKEN"] != want || len(got.Values) != 1 {
				t.Errorf("a job of %s gets %v, want %q", j.Owner, got, want)
			}
			c.controlJob(j.Id, rpcpb.JobAction_JOB_ACTION_CANCEL)
			w.kill()
			c.waitForState(j.Id, rpcpb.JobState_JOB_STATE_CANCELLED)
			jobs[who] = j.Id
		}
		leader := c.waitForLeader()
		sent := func(who *client.Client) *rpcpb.JobSecrets {
			return leader.packSecrets(leader.fsm.View().Job(jobs[who]))
		}
		wantAnswer(t, setHubToken(t, ada, "", "", "replaced"), "")
		wantAnswer(t, errors.Join(c.tool.LockOut(ctx, "mate"), c.tool.LockOut(ctx, "ada")), "")
		if own, queues := sent(ada), sent(mate); own.Values["HF_TOKEN"] != "replaced" || queues.Values != nil || queues.Error == "" {
			t.Errorf("jobs of people who are locked out get %v and %v; want only their own secrets", own, queues)
		}
		wantAnswer(t, c.tool.DeleteSecret(ctx, &rpcpb.DeleteSecretRequest{Name: "HF_TOKEN", Person: "ada"}), "")
		wantAnswer(t, errors.Join(c.tool.DeleteQueue(ctx, "ads"), c.tool.SetQueue(ctx, &rpcpb.Queue{Name: "ads"})), "")
		_, err = c.tool.Retry(ctx, jobs[c.tool])
		wantAnswer(t, err, "has no secret HF_TOKEN")
	})
}

// TestSecretsOutliveKeys changes the cluster key while the coordinator runs, and restores a backup
// from before the change.
func TestSecretsOutliveKeys(t *testing.T) {
	first, second, third := identity.NewClusterKey(), identity.NewClusterKey(), identity.NewClusterKey()
	file := filepath.Join(t.TempDir(), "token")
	padding := "#\n"
	writeKeys := func(keys ...identity.Secret) {
		padding += "#\n" // a keyring notices a new size, also within one tick of the file's clock
		text := padding
		for _, key := range keys {
			text += string(key) + "\n"
		}
		wantAnswer(t, errors.Join(os.WriteFile(file+".new", []byte(text), 0o600), os.Rename(file+".new", file)), "")
	}
	openKeys := func() *identity.Keyring {
		keys, err := identity.Open(file, nil)
		wantAnswer(t, err, "")
		return keys
	}
	writeKeys(first)
	testConfiguredCluster(t, 1, func(cfg *Config) { cfg.Keys = openKeys() }, func(t *testing.T, c *cluster) {
		admin := c.newClient("admin", identitytest.Admin(t, openKeys()))
		wantAnswer(t, setHubToken(t, admin, "ada", "", "the value"), "")
		backup, err := admin.BackUp(t.Context())
		wantAnswer(t, errors.Join(err, admin.Close()), "")
		read := func() error {
			values, err := c.waitForLeader().openSecrets("ada", &logpb.Demand{Secrets: []string{"HF_TOKEN"}})
			if err == nil && values["HF_TOKEN"] != "the value" {
				t.Errorf("the secret has become %q", values)
			}
			return err
		}
		changeKeys := func(keys ...identity.Secret) {
			writeKeys(keys...)
			c.waitFor("the secret has the seals of the keys", func() bool {
				return openKeys().Sealer().IsCurrent(slices.Collect(c.waitForLeader().fsm.View().Secrets())[0].Seals)
			})
		}
		for _, keys := range [][]identity.Secret{{first, second}, {second, first}, {second}, {third}} {
			changeKeys(keys...)
			c.stopNode(c.peers[0]) // it forgets the former keys
			c.startNode(c.peers[0])
			wantAnswer(t, read(), "")
		}

		c.stopNode(c.peers[0])
		restored := c.nodeConfig(c.peers[0])
		restored.Dir, restored.Peers = t.TempDir(), nil
		wantAnswer(t, RestoreDir(restored.Dir, bytes.NewReader(backup)), "")
		c.startNodeWith(restored)
		wantAnswer(t, read(), identity.ErrSealed.Error())
		changeKeys(third, first)
		changeKeys(third)
		wantAnswer(t, read(), "")
	})
}
