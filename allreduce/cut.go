package allreduce

import "regexp"

// HowCut is Fault.How if the other end of a link has gone without a word. A neighbour that passes
// the fault on keeps it.
const HowCut = "its process has ended, or its connection was cut"

// cutErrors matches the errors of such a link. Which one a member sees is a matter of chance, and
// gRPC keeps only their text.
var cutErrors = regexp.MustCompile(`(EOF|context canceled|connection reset by peer|broken pipe)$`)

// newLinkFault returns the fault of a link that has ended with an error of its own.
func newLinkFault(n *neighbour, err error) *Fault {
	if cutErrors.MatchString(err.Error()) {
		return newCulpritFault(n, HowCut, err)
	}
	return newCulpritFault(n, "link broke", err)
}
