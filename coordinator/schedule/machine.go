package schedule

import (
	"cmp"
	"strings"

	"github.com/ringleader-dev/ringleader/coordinator/history"
	"github.com/ringleader-dev/ringleader/proto/logpb"
)

// machine identifies a machine. Its name alone would not: machines from one image share it.
type machine struct{ name, address string }

func machineOf(w *logpb.Worker) machine {
	address := w.GetAddress()
	if strings.HasPrefix(address, "127.") { // a machine has all of these
		address = ""
	}
	return machine{w.GetHost(), address[:max(0, strings.LastIndexByte(address, ':'))]}
}

func (m machine) compare(other machine) int {
	return cmp.Or(cmp.Compare(m.name, other.name), cmp.Compare(m.address, other.address))
}

func (m machine) String() string { return history.Machine(m.name, m.address) }

// DescribeMachine names the machine of a worker, for people.
func DescribeMachine(w *logpb.Worker) string { return machineOf(w).String() }

func (k *cluster) findMachine(worker string) machine { return machineOf(k.v.State.Worker(worker)) }

// compareRanks orders a gang by racks and then by machines, so that most hops of the ring stay
// inside a machine.
func compareRanks(x, y *logpb.Worker) int {
	return cmp.Or(cmp.Compare(x.Label["rack"], y.Label["rack"]), machineOf(x).compare(machineOf(y)))
}
