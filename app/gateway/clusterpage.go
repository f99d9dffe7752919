package gateway

import (
	"cmp"
	"net/http"
	"slices"

	"github.com/ringleader-dev/ringleader/app/gateway/api"
	"github.com/ringleader-dev/ringleader/coordinator/history"
	"github.com/ringleader-dev/ringleader/internal/identity"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// clusterView is the page of the cluster: who trains and who waits.
type clusterView struct {
	frame
	Counts       []workerCount
	Demand       []demandRow
	Waiting      []api.Job   // the first few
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

// Activity is the worker's state, "loading" or "left".
func (w workerRow) Activity() string {
	if w.Loading != "" {
		return "loading"
	}
	if w.Left && !w.Drained {
		return "left"
	}
	return w.ShownState()
}

// isWaiting reports whether a job makes no steps for now, as when it has lost its workers.
func isWaiting(j *rpcpb.JobInfo) bool { return j.ReasonDetail.GetKind() == history.KindWaiting }

// maxWaitingRows bounds the queued jobs on the page, and likewise the running ones that wait.
const maxWaitingRows = 5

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
	queued, err := s.ListPage(r.Context(), &rpcpb.ListJobsRequest{
		Limit: maxWaitingRows, States: []rpcpb.JobState{rpcpb.JobState_JOB_STATE_QUEUED},
	})
	if err != nil {
		return nil, err
	}
	if v.Demand, err = listDemand(r.Context(), s, info.Workers); err != nil {
		return nil, err
	}
	stalled := slices.DeleteFunc(slices.Clone(running.Jobs), func(j *rpcpb.JobInfo) bool { return !isWaiting(j) })
	for _, j := range slices.Concat(stalled[:min(len(stalled), maxWaitingRows)], queued.Jobs) {
		v.Waiting = append(v.Waiting, api.DescribeJob(j))
	}
	workers := api.DescribeAllWorkers(info)
	v.Counts = countWorkers(workers, running.Counts, len(stalled))
	if len(queues) > 1 {
		v.Queues = api.DescribeQueues(queues)
	}
	v.Workers = newWorkerRows(workers, slices.Concat(running.Jobs, queued.Jobs))
	v.Coordinators, err = api.ListCoordinators(r.Context(), s.Client)
	if more := len(v.Workers) - maxWorkerRows; more > 0 {
		v.Workers, v.More = v.Workers[:maxWorkerRows], more
	}
	return v, err
}

func countWorkers(workers []api.Worker, jobs []*rpcpb.JobCount, stalled int) []workerCount {
	states := map[string]int{}
	for _, w := range workers {
		states[workerRow{Worker: w}.Activity()]++
	}
	counts := []workerCount{
		{"Workers training", states["training"]}, {"Loading", states["loading"]}, {"Idle", states["idle"]},
		{"Draining or drained", states["draining"] + states["drained"]}, {"Away", states["away"]}, {"Jobs waiting", stalled},
	}
	for _, c := range jobs {
		if c.State == rpcpb.JobState_JOB_STATE_QUEUED {
			counts[len(counts)-1].Count += int(c.Jobs)
		}
	}
	return counts
}

func newWorkerRows(workers []api.Worker, jobs []*rpcpb.JobInfo) (rows []workerRow) {
	names, paces := map[string]string{}, map[string]string{}
	for _, info := range jobs {
		j := api.DescribeJob(info)
		names[j.ID] = j.Name
		if j.State != "running" {
			continue
		}
		for rank, pace := range describePaces(&j) {
			if members := j.Generations[len(j.Generations)-1].Members; rank < len(members) {
				paces[members[rank]] = pace
			}
		}
	}
	for _, w := range workers {
		w.JobID = cmp.Or(w.JobID, w.Loading)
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
