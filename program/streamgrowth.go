package program

import (
	"context"
	"fmt"

	"github.com/ringleader-dev/ringleader/internal/objection"
	"github.com/ringleader-dev/ringleader/program/internal/parts"
	"github.com/ringleader-dev/ringleader/program/internal/pyproc"
)

const wantSteadyParts = "want parts that stay the same from day to day, and settings in read(part, config)"

// renamedPart is a known part that has other values in the listing.
type renamedPart struct {
	parts.Rename
	earlier string // its name
}

// forgetGrown makes the renamed parts count as new whose values now select more rows. Equal first
// examples do not rule that out, so it reads each finished one with both values. Nothing says which
// rows are the new ones, so it objects to training such a part.
func (s *streamOpening) forgetGrown(ctx context.Context, known []parts.Part) error {
	var same, grown, unknown []string
	for _, x := range s.renamed {
		p := &known[x.Known]
		if p.Passes == 0 { // the fork reads it to its end anyway
			continue
		}
		var added int64
		var isCounted bool
		if len(unknown) < sampledParts { // each failure may be a timeout, or a refused login
			fork, err := s.fork()
			if err != nil {
				return err
			}
			added, isCounted = s.countAdded(ctx, fork, x)
		}
		switch {
		case !isCounted:
			unknown = append(unknown, p.Name)
		case added > 0:
			p.Passes, p.Begun, grown = 0, nil, append(grown, p.Name)
		default:
			same = append(same, p.Name)
		}
	}
	if len(same) > 0 {
		s.note("the fork has read %s with the earlier and the present values, and found no new rows; to save that time, %s",
			parts.Count(same), wantSteadyParts)
	}
	if len(grown) > 0 {
		reason := fmt.Sprintf("the fork trains rows again: it takes %s as new, since the present values select more rows than the earlier ones",
			parts.Count(grown))
		s.objections = append(s.objections, objection.RepeatedRows.Object(reason, wantSteadyParts))
	}
	if len(unknown) > 0 {
		s.note("the fork cannot count the rows of %s with the earlier and the present values, so any rows that the latter add are "+
			"not trained; %s", parts.Count(unknown), wantSteadyParts)
	}
	return ctx.Err()
}

// countAdded returns how many rows a part has gained, and ends the fork. A failure is no error of
// the job: a program need not be able to read earlier parts.
func (s *streamOpening) countAdded(ctx context.Context, fork *pyproc.Process, x renamedPart) (_ int64, isCounted bool) {
	request := pyproc.RecountRequest{Place: x.Place, Config: s.options.Origin.What.Program.Config}
	for _, f := range parts.ListEarlier(x.earlier, s.listing.Names[x.Place]) {
		request.Fields = append(request.Fields, pyproc.EarlierField(f))
	}
	var found struct {
		Name        string
		Before, Now int64
	}
	err := callOnce(ctx, fork, request, &found, s.options.openTimeout())
	return found.Now - found.Before, err == nil && parts.DiffersInSecrets(x.earlier, s.hideInPart(found.Name))
}
