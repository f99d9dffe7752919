package program

import (
	"fmt"

	"github.com/ringleader-dev/ringleader/job/hostprobe"
)

const whereOpened = "where the job was opened"

// noteOtherHost warns if this machine computes differently from the one that has opened the job.
// The comparison of their data covers only a sample.
func (p *Program) noteOtherHost() {
	for _, note := range hostprobe.ListNotes(p.HostProbe, p.options.HostProbe, whereOpened, p.options.What.Program.Host) {
		p.note(note)
	}
}

// blameHost completes an error of compare, which may be nil, if the CPU may have caused it.
func (p *Program) blameHost(err error) error {
	pinned := &p.options.What.Program
	difference := hostprobe.Compare(p.HostProbe, p.options.HostProbe, whereOpened)
	if err == nil || difference == "" || p.Examples != pinned.Examples {
		return err
	}
	return fmt.Errorf("%w. %s: %s. Use that kind of machine, or job submit --open-on-worker; %s",
		err, hostprobe.Blame(p.HostProbe, p.options.HostProbe), difference, hostprobe.Advise(p.HostProbe, p.options.HostProbe, pinned.Host))
}
