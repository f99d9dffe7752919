package gateway

import (
	"cmp"
	"net/http"

	"github.com/ringleader-dev/ringleader/gateway/api"
	"github.com/ringleader-dev/ringleader/internal/identity"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// clusterView is the page of the cluster: who trains and who waits.
type clusterView struct {
	frame
	Counts       []workerCount
	Queues       []api.Queue // none if the cluster has only the default queue
	Workers      []workerRow
	More         int // workers without a row
	Coordinators []api.Coordinator
	CanDrain     bool
}

// workerCount is the number of workers in a state, or of jobs that wait for workers.
type workerCount struct {
	Title string
	Count int
}

type workerRow struct {
	api.Worker
	JobName string
	Pace    string // beside the others of its gang
}

// maxWorkerRows keeps the page of a large cluster quick. Programs get all workers.
const maxWorkerRows = 500

func (g *Gateway) viewCluster(r *http.Request, s *session) (*clusterView, error) {
	v := &clusterView{frame: g.newFrame(s, "Cluster", "workers"), CanDrain: s.role == identity.Admin}
	v.Live = "/workers/live"
	info, err := s.Cluster(r.Context())
	if err != nil {
		return nil, err
	}
	running, err := s.ListPage(r.Context(), &rpcpb.ListJobsRequest{
		Limit: maxJobs, States: []rpcpb.JobState{rpcpb.JobState_JOB_STATE_RUNNING},
	})
	if err != nil {
		return nil, err
	}
	queues, err := s.ListQueues(r.Context())
	if err != nil {
		return nil, err
	}
	workers := api.DescribeAllWorkers(info)
	v.Counts = countWorkers(workers, running.Counts)
	if len(queues) > 1 {
		v.Queues = api.DescribeQueues(queues)
	}
	v.Workers = newWorkerRows(workers, running.Jobs)
	v.Coordinators, err = api.ListCoordinators(r.Context(), s.Client)
	if more := len(v.Workers) - maxWorkerRows; more > 0 {
		v.Workers, v.More = v.Workers[:maxWorkerRows], more
	}
	return v, err
}

func countWorkers(workers []api.Worker, jobs []*rpcpb.JobCount) []workerCount {
	states := map[string]int{}
	for _, w := range workers {
		states[w.ShownState()]++
	}
	counts := []workerCount{
		{"Workers that train", states["training"]}, {"Idle", states["idle"]},
		{"Draining or drained", states["draining"] + states["drained"]}, {"Away", states["away"]}, {"Jobs that wait", 0},
	}
	for _, c := range jobs {
		if c.State == rpcpb.JobState_JOB_STATE_QUEUED {
			counts[len(counts)-1].Count = int(c.Jobs)
		}
	}
	return counts
}

func newWorkerRows(workers []api.Worker, running []*rpcpb.JobInfo) (rows []workerRow) {
	names, paces := map[string]string{}, map[string]string{}
	for _, info := range running {
		j := api.DescribeJob(info)
		names[j.ID] = j.Name
		for rank, pace := range describePaces(&j) {
			if members := j.Generations[len(j.Generations)-1].Members; rank < len(members) {
				paces[members[rank]] = pace
			}
		}
	}
	for _, w := range workers {
		rows = append(rows, workerRow{w, cmp.Or(names[w.JobID], w.JobID), paces[w.ID]})
	}
	return rows
}

func undrainFromPage(w http.ResponseWriter, r *http.Request, s *session) error {
	if _, err := s.Undrain(r.Context(), r.PathValue("id")); err != nil {
		return err
	}
	http.Redirect(w, r, "/workers", http.StatusSeeOther)
	return nil
}

func (g *Gateway) showCluster(w http.ResponseWriter, r *http.Request, s *session) error {
	v, err := g.viewCluster(r, s)
	if err != nil {
		return err
	}
	return writePage(w, http.StatusOK, "cluster", v)
}
