package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/ringleader-dev/ringleader/app/cli"
	"github.com/ringleader-dev/ringleader/app/gateway"
	"github.com/ringleader-dev/ringleader/app/gateway/api"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/printable"
	"github.com/ringleader-dev/ringleader/job/jobview"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// getSweep returns all jobs of a sweep with their specs. owner may be empty.
func (c *connection) getSweep(ctx context.Context, key, owner string) ([]*rpcpb.JobInfo, error) {
	cl, err := c.client()
	if err != nil {
		return nil, err
	}
	var jobs []*rpcpb.JobInfo
	for _, archived := range []bool{false, true} {
		list, err := cl.ListPage(ctx, &rpcpb.ListJobsRequest{Owner: owner, Filter: &rpcpb.JobFilter{Sweep: key, Archived: archived}})
		if err != nil {
			return nil, exitcode.WithStatus(err)
		}
		for _, j := range list.Jobs {
			// A leader without an archive repeats its jobs. Another person may have had the key.
			isKnown := slices.ContainsFunc(jobs, func(known *rpcpb.JobInfo) bool { return known.Id == j.Id })
			if !isKnown && (len(jobs) == 0 || j.Owner == jobs[0].Owner) {
				jobs = append(jobs, j)
			}
		}
	}
	if len(jobs) == 0 {
		return nil, exitcode.With(exitcode.Input, fmt.Errorf("--sweep %s: no sweep has this key; `ringleader job list` shows the keys", key))
	}
	calls, ctx := errgroup.WithContext(ctx)
	calls.SetLimit(8)
	for i, j := range jobs {
		calls.Go(func() (err error) {
			jobs[i], err = c.getJob(ctx, j.Id)
			return err
		})
	}
	return jobs, calls.Wait()
}

// printSweep prints the ranked table of jobs, which must have their specs.
func printSweep(w io.Writer, jobs []*rpcpb.JobInfo) error {
	return printRanking(w, gateway.RankJobs(api.DescribeJobs(jobs)), cli.TerminalWidth(w))
}

// valueWidth is the number of characters that a table shows of a field's value.
const valueWidth = 20

// printRanking prints a row for each job. The width 0 is no limit.
func printRanking(w io.Writer, r gateway.Ranking, width int) error {
	rows := make([][]string, 1+len(r.Jobs))
	addColumn := func(title string, cell func(int, gateway.RankedJob) string) {
		rows[0] = append(rows[0], printable.Escape(title))
		for i, j := range r.Jobs {
			rows[i+1] = append(rows[i+1], cmp.Or(printable.Escape(cell(i, j)), "-"))
		}
	}
	addColumn("JOB", func(_ int, j gateway.RankedJob) string { return j.ID })
	addColumn("RANK", func(_ int, j gateway.RankedJob) string { return map[bool]string{true: fmt.Sprint(j.Rank)}[j.Rank > 0] })
	if r.Metric != "" {
		addColumn(strings.ToUpper(r.Metric), func(_ int, j gateway.RankedJob) string { return formatOptional(j.Best) })
	}
	addColumn("LOSS", func(_ int, j gateway.RankedJob) string { return formatOptional(j.Loss) })
	addColumn("STATE", func(_ int, j gateway.RankedJob) string { return j.State })
	addColumn("STEP", func(_ int, j gateway.RankedJob) string { return fmt.Sprint(j.Step) })
	for _, name := range r.Fields {
		var f jobview.Field
		for _, j := range r.Jobs {
			f.Values = append(f.Values, printable.Abbreviate(j.Values[name]))
		}
		short := f.Shorten(valueWidth)
		addColumn(shortenField(name, r.Fields), func(i int, _ gateway.RankedJob) string { return short[i] })
	}
	if err := cli.PrintFolded(w, rows, width); err != nil {
		return err
	}
	by := "loss of the last step"
	if r.Metric != "" {
		by = printable.Escape(r.Metric) + " of an evaluation"
	}
	_, err := fmt.Fprintf(w, "ranked by the %s %s\n", map[bool]string{false: "highest", true: "lowest"}[r.Lowest], by)
	nameJobs := func(text string, matches func(gateway.RankedJob) bool) {
		var ids []string
		for _, j := range r.Jobs {
			if matches(j) {
				ids = append(ids, j.ID)
			}
		}
		if len(ids) > 0 && err == nil {
			_, err = fmt.Fprintf(w, "%s: %s\n", text, printable.Escape(strings.Join(ids, ", ")))
		}
	}
	nameJobs("the best evaluation has no checkpoint (see how.checkpoint.keep_best)", func(j gateway.RankedJob) bool { return j.LacksBest })
	nameJobs("the last evaluation has failed", func(j gateway.RankedJob) bool { return j.EvaluationFailed })
	return err
}

// shortenField returns the last part of a field's name, unless another field has it too.
func shortenField(name string, all []string) string {
	last := name[strings.LastIndexByte(name, '.')+1:]
	if slices.ContainsFunc(all, func(other string) bool { return other != name && strings.HasSuffix("."+other, "."+last) }) {
		return name
	}
	return last
}

func formatOptional(x *float64) string {
	if x == nil {
		return ""
	}
	return fmt.Sprintf("%.5g", *x)
}
