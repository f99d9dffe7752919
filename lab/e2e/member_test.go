package e2e

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/cluster"
	"github.com/ringleader-dev/ringleader/coordinator/client"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// member is a person with a token, on a machine that can read all stores.
type member struct {
	*testing.T
	*client.Client
	name, token, site string
	flags             []string
}

func (d *daemons) newMember(name, site string, flags ...string) *member {
	m := &member{T: d.T, name: name, site: "http://" + site}
	m.token = strings.TrimSpace(mustRun(d.T, slices.Concat([]string{"token", "issue", "--name", name, "--token-file", d.flags[3]}, flags)...))
	file := filepath.Join(d.TempDir(), "token")
	noError(d.T, os.WriteFile(file, []byte(m.token), 0o600))
	var err error
	m.Client, err = client.DialWithTokenFile(d.flags[1:2], file, client.Options{})
	noError(d.T, err)
	d.Cleanup(func() { noError(d.T, m.Close()) })
	m.flags = []string{"--coordinators", d.flags[1], "--token-file", file}
	return m
}

// attempt is a job that names a place.
type attempt struct {
	file, key, resume string
	fork              bool
	set               []string
}

var anyStore = open.Opener{Stores: open.Stores{Getenv: os.Getenv}}

// byCommand submits a job with job submit, and returns its id.
func (m *member) byCommand(a attempt, flags ...string) (string, error) {
	args := slices.Concat([]string{"job", "submit", a.file, "--key", a.key, "--resume", a.resume, fmt.Sprint("--fork=", a.fork)}, flags, m.flags)
	id, stderr, err := runProgram(m.T, append(args, setFlags(a.set)...)...)
	if err != nil {
		err = errors.New(stderr)
	}
	return strings.TrimSpace(id), err
}

// withoutPython is byCommand on a machine that has no interpreter.
func (m *member) withoutPython(a attempt) (string, error) {
	defer m.Setenv("PATH", os.Getenv("PATH"))
	m.Setenv("PATH", m.TempDir())
	return m.byCommand(a)
}

func (m *member) readSpec(a attempt) job.Spec {
	spec, _, err := open.ReadJob(a.file, a.set)
	noError(m.T, err)
	return spec
}

func (m *member) byHTTP(a attempt) (string, error) {
	return m.postSpec(m.readSpec(a), a)
}

func (m *member) postSpec(spec job.Spec, a attempt) (string, error) {
	text, err := job.Canonical(spec)
	noError(m.T, err)
	body, err := json.Marshal(map[string]any{"job": json.RawMessage(text), "resume": a.resume, "fork": a.fork})
	noError(m.T, err)
	r, err := http.NewRequestWithContext(m.Context(), http.MethodPost, m.site+"/v1/jobs", bytes.NewReader(body))
	noError(m.T, err)
	r.Header.Set("Authorization", "Bearer "+m.token)
	w, err := http.DefaultClient.Do(r)
	noError(m.T, err)
	defer w.Body.Close()
	var answer struct{ ID, Detail string }
	noError(m.T, json.NewDecoder(w.Body).Decode(&answer))
	if w.StatusCode != http.StatusCreated {
		return "", errors.New(answer.Detail)
	}
	return answer.ID, nil
}

// byEarlierClient opens the job, and sends what the command of the previous release sends.
func (m *member) byEarlierClient(a attempt) (string, error) {
	spec := m.readSpec(a)
	if spec.What.HasProgram() {
		spec.What.DataDigest = strings.Repeat("0", 64)
	} else if _, err := anyStore.PinData(m.Context(), &spec); err != nil {
		m.Fatal(err)
	}
	resumed, err := (open.Starter{Opener: anyStore}).FindResume(m.Context(), spec, a.resume, a.fork, io.Discard)
	noError(m.T, err)
	request, err := cluster.NewSubmission(m.Context(), anyStore.Stores, spec, resumed)
	noError(m.T, err)
	j, err := m.Submit(m.Context(), request)
	return j.GetId(), err
}

// leaveToWorker submits a job that no machine has opened.
func (m *member) leaveToWorker(a attempt) (string, error) {
	text, err := job.Canonical(m.readSpec(a))
	noError(m.T, err)
	j, err := m.Submit(m.Context(), &rpcpb.SubmitJobRequest{Spec: text, Unpinned: true, ResumeUrl: a.resume, Fork: a.fork})
	return j.GetId(), err
}

// awaitSuccess returns the reason of a job that does not succeed as an error.
func (m *member) awaitSuccess(id string, err error) error {
	if err != nil {
		return err
	}
	var j *rpcpb.JobInfo
	noError(m.T, m.Watch(m.Context(), id, func(now *rpcpb.JobInfo) error { j = now; return nil }))
	if j.State != rpcpb.JobState_JOB_STATE_SUCCEEDED {
		return errors.New(j.Reason)
	}
	return nil
}

func openStore(t *testing.T, url string) checkpoints.Store {
	store, err := anyStore.Stores.OpenStore(t.Context(), url)
	noError(t, err)
	t.Cleanup(store.Close)
	return store
}

// readStore returns the content of the files of a store, without logs and curves, which workers
// store late, and without the lists that name them.
func readStore(t *testing.T, url string) map[string]string {
	store, content := openStore(t, url), map[string]string{}
	files, err := store.List(t.Context(), "")
	noError(t, err)
	for _, f := range files {
		if !strings.HasPrefix(f.Name, "logs/") && !strings.HasPrefix(f.Name, "metrics/") && !strings.HasPrefix(f.Name, "written/") {
			text, err := checkpoints.ReadObject(t.Context(), store, f.Name, f.Size)
			noError(t, err)
			content[f.Name] = string(text)
		}
	}
	return content
}

func writeStore(t *testing.T, url string, content map[string]string) {
	store := openStore(t, url)
	for name, text := range content {
		noError(t, checkpoints.WriteObject(t.Context(), store, name, []byte(text), false))
	}
}
