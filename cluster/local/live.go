package local

import (
	"context"
	"crypto/rand"
	"sync"

	"github.com/ringleader-dev/ringleader/app/gateway"
	"github.com/ringleader-dev/ringleader/internal/weblisten"
)

// serveLivePage serves the page of the run on this machine while the run trains, and shows the
// link. The run goes on without the page if there is no port. The caller calls stop before the
// cluster ends.
func (r *run) serveLivePage(ctx context.Context) (stop func()) {
	who, err := r.cluster.Keys.Person("ringleader")
	if err != nil {
		r.show.Note(err.Error())
		return func() {}
	}
	l, url, err := weblisten.Listen("page of the run", "127.0.0.1:0", nil)
	if err != nil {
		r.show.Note(err.Error())
		return func() {}
	}
	ctx, cancel := context.WithCancel(ctx)
	c := gateway.Config{Coordinators: r.cluster.Addresses, Person: who, Key: rand.Text()}
	r.show.Note("watch the run in a browser: " + url + "login?key=" + c.Key + "&next=/jobs/" + r.job.Id)
	var serving sync.WaitGroup
	serving.Go(func() { _ = gateway.New(c).Serve(ctx, l) }) // the run does not need the page
	return func() { cancel(); serving.Wait() }
}
