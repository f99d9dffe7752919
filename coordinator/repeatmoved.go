package coordinator

import (
	"slices"

	"github.com/ringleader-dev/ringleader/coordinator/state"
	"github.com/ringleader-dev/ringleader/internal/place"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/proto/logpb"
)

// alignMoved gives a submission the places that it would have named before the old job of its key
// was moved, if it then repeats that job. An archived job knows its request only as a hash, which
// no move can update. The same holds for its spec, if the move could not read the job's record.
func alignMoved(c *logpb.JobSubmitted, spec job.Spec, old *logpb.Job) {
	if !state.IsArchived(old) || len(old.Moves) == 0 {
		return
	}
	for _, earlier := range listEarlierSpecs(spec, old.Moves) {
		earlier = repeatSpec(earlier, old)
		text, err := job.Canonical(earlier)
		if err != nil || !wasSubmittedAs(old, earlier) {
			continue
		}
		c.Spec = text
		if !state.HasSpec(old, text) && repeatsMovedResume(old, c) {
			c.ResumeUrl = old.Request.ResumeUrl
		}
		return
	}
}

// listEarlierSpecs returns a spec, and then the specs that moveSpec may have turned into it.
func listEarlierSpecs(spec job.Spec, moves []*logpb.StoreMove) (specs []job.Spec) {
	for _, store := range listEarlierURLs(spec.How.Store, moves) {
		for _, start := range listEarlierURLs(spec.What.Start.From, moves) {
			for _, archive := range listEarlierURLs(spec.What.Program.Archive, moves) {
				s := spec
				s.How.Store, s.What.Start.From, s.What.Program.Archive = store, start, archive
				specs = append(specs, s)
			}
		}
	}
	return specs
}

// listEarlierURLs returns a URL, and its places before each of the moves in their usual spellings.
func listEarlierURLs(url string, moves []*logpb.StoreMove) []string {
	urls := []string{url}
	for _, move := range slices.Backward(moves) {
		url = state.MoveURL(url, &logpb.StoreMove{From: move.To, To: move.From})
		if slices.Contains(urls, url) {
			continue
		}
		urls = append(urls, url, url+"/")
		if place.Of(url).IsFolder() {
			urls = append(urls, "file://"+url, "file://"+url+"/")
		}
	}
	return urls
}
