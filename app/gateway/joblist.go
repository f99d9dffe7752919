package gateway

import (
	"fmt"
	"math"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/ringleader-dev/ringleader/app/gateway/api"
	"github.com/ringleader-dev/ringleader/job/sweep"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

const (
	defaultJobs = 100
	maxJobs     = 1000 // in an answer
)

// filterNames are the parameters of a list of jobs that select jobs, besides state.
var filterNames = []string{"owner", "name", "queue", "sweep", "search", "archived"}

// readListRequest reads the query of a list of jobs.
func readListRequest(q url.Values) (*rpcpb.ListJobsRequest, error) {
	req := &rpcpb.ListJobsRequest{After: q.Get("after"), Owner: q.Get("owner"), Filter: &rpcpb.JobFilter{
		Name: q.Get("name"), Queue: q.Get("queue"), Sweep: q.Get("sweep"), Search: q.Get("search"),
	}}
	for _, name := range append(filterNames, "after") {
		if text := q.Get(name); len(text) > maxFilter || !utf8.ValidString(text) {
			return nil, refuseValue(name, text, fmt.Sprintf("at most %d bytes of UTF-8", maxFilter))
		}
	}
	var err error
	if req.Filter.Archived, err = readSwitch(q, "archived"); err != nil {
		return nil, err
	}
	for _, name := range q["state"] {
		i := slices.Index(api.StateNames(), name)
		if i < 0 && name != "" {
			return nil, refuseValue("state", name, strings.Join(api.StateNames(), ", "))
		} else if i >= 0 {
			req.States = append(req.States, rpcpb.JobState(i+1))
		}
	}
	limit, err := readNumber(q, "limit", defaultJobs, 1, maxJobs)
	req.Limit = int32(limit)
	return req, err
}

const maxFilter = 1000 // bytes

func listJobs(r *http.Request, s *session) (any, error) {
	req, err := readListRequest(r.URL.Query())
	if err != nil {
		return nil, err
	}
	list, err := s.ListPage(r.Context(), req)
	answer := map[string]any{"jobs": api.DescribeJobs(list.GetJobs())}
	if next := list.GetNext(); next != "" {
		answer["next"] = next
	}
	return answer, err
}

// jobsView is the page with all jobs.
type jobsView struct {
	frame
	Chips    []chip
	Search   string
	Mine     chip   // selects the caller's jobs
	Sort     string // as in the query
	Columns  []column
	Filters  []filter // without the search
	States   []string // that were asked for
	Compare  string   // link to the comparison of all jobs that the filters select
	Filtered bool
	Jobs     []jobRow
	Next     string // link to older jobs
	Archived string // link to the archived jobs; empty on their own page
}

// chip selects the jobs of a state.
type chip struct {
	Name, Link string
	Jobs       int32
	Chosen     bool
}

// filter is a parameter of the page's query.
type filter struct {
	Name, Value string
	Without     string // link to the page without this filter
}

type jobRow struct {
	api.Job
	ChosenKey             string
	MaxWorkers            int
	Left                  string
	Spark                 string
	MetricName, BestValue string // empty without a score
	Notable               bool   // the reason says what the job waits for, or why it failed
}

// readPageRequest is readListRequest for the page, which can also be sorted.
func readPageRequest(q url.Values) (*rpcpb.ListJobsRequest, error) {
	req, err := readListRequest(q)
	if err != nil {
		return nil, err
	}
	order := q.Get("sort")
	if order != "" && !q.Has("limit") {
		req.Limit = maxJobs // the best job may not be among the newest
	}
	return req, checkOrder(order)
}

func (g *Gateway) showJobs(w http.ResponseWriter, r *http.Request, s *session) error {
	q := r.URL.Query()
	req, err := readPageRequest(q)
	if err != nil {
		return err
	}
	list, err := s.ListPage(r.Context(), req)
	if err != nil {
		return err
	}
	v := newJobsView(q, req, list)
	v.frame = g.newFrame(s, "Jobs", "jobs")
	v.Mine = chip{Link: jobsLink(q, "owner", s.name)}
	if req.Owner == s.name {
		v.Mine = chip{Link: jobsLink(q, "owner", ""), Chosen: true}
	}
	ignored := findIgnored("GET /v1/jobs", r.URL.RawQuery)
	v.Problem = joinProblems(slices.DeleteFunc(ignored, func(p *problem) bool { return p.Field == "sort" }))
	v.Live = "/jobs/live?" + q.Encode()
	return writePage(w, http.StatusOK, "jobs", v)
}

func newJobsView(q url.Values, req *rpcpb.ListJobsRequest, list *rpcpb.ListJobsResponse) *jobsView {
	v := &jobsView{Search: q.Get("search"), States: q["state"], Sort: q.Get("sort")}
	if !req.Filter.GetArchived() {
		v.Archived = jobsLink(q, "archived", "true")
	}
	for _, name := range filterNames {
		if value := q.Get(name); value != "" && name != "search" {
			v.Filters = append(v.Filters, filter{name, value, jobsLink(q, name, "")})
		}
	}
	if chosen := keepFilters(q); len(chosen) > 0 {
		v.Filtered, v.Compare = true, "/compare?"+chosen.Encode()
	}
	all := chip{Name: "all", Link: jobsLink(q, "state", ""), Chosen: len(req.States) == 0}
	v.Chips = []chip{all}
	for _, c := range list.Counts {
		v.Chips[0].Jobs += c.Jobs
		name := api.StateName(c.State)
		v.Chips = append(v.Chips, chip{name, jobsLink(q, "state", name), c.Jobs, slices.Contains(req.States, c.State)})
	}
	for _, j := range list.Jobs {
		v.Jobs = append(v.Jobs, newJobRow(j))
	}
	v.sortJobs(q)
	if list.Next != "" {
		v.Next = jobsLink(q, "after", list.Next)
	}
	return v
}

// keepFilters returns the parameters of a query that select jobs.
func keepFilters(q url.Values) url.Values {
	kept := url.Values{}
	for _, name := range append(filterNames, "state") {
		if q.Get(name) != "" {
			kept[name] = q[name]
		}
	}
	return kept
}

// jobsLink returns the page of jobs with one choice changed. Another state begins at the newest
// job.
func jobsLink(q url.Values, key, value string) string {
	changed := keepFilters(q)
	for _, name := range []string{"limit", "sort"} {
		if q.Get(name) != "" {
			changed[name] = q[name]
		}
	}
	changed.Set(key, value)
	if value == "" {
		changed.Del(key)
	}
	if len(changed) == 0 {
		return "/jobs"
	}
	return "/jobs?" + changed.Encode()
}

func newJobRow(j *rpcpb.JobInfo) jobRow {
	row := jobRow{Job: api.DescribeJob(j), MaxWorkers: int(j.MaxWorkers), Spark: drawSparkline(j.Losses)}
	row.Left, row.ChosenKey = timeLeft(&row.Job), sweep.ChosenKey(j.Key)
	if best := findBestValue(row.Job); !math.IsNaN(best) {
		row.MetricName, row.BestValue = readKind(row.Job).Score, formatScore(best)
	}
	switch row.State {
	case "running", "finishing":
		row.Notable = isWaiting(j)
	case "queued", "paused", "failed":
		row.Notable = true
	}
	return row
}
