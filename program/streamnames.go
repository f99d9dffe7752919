package program

import (
	"context"
	"regexp"
	"slices"

	"github.com/ringleader-dev/ringleader/internal/printable"
	"github.com/ringleader-dev/ringleader/program/internal/parts"
	"github.com/ringleader-dev/ringleader/program/internal/pyproc"
)

// hideInPart is what the name of each part passes before it is stored, compared or shown.
func (s *streamOpening) hideInPart(name string) string {
	hide := s.options.redactor.Hide
	// Each value comes first. In the whole name, the quotes and commas of a secret in JSON would
	// match too, and the name would change with the secret.
	return printable.HideCredentials(hide(valueInName.ReplaceAllStringFunc(name, hide)))
}

var valueInName = regexp.MustCompile(`[^"]+`)

// alignNames gives the parts of an earlier record the names that they have in the listing. Version
// 0.6 has stored fields of secrets in names, and a part may have a login or settings that have
// changed since.
func (s *streamOpening) alignNames(ctx context.Context, r *parts.Record) error {
	for _, sample := range r.Sampled {
		r.Parts[sample.Part].Probe = parts.Probe{Seed: sample.Part, Hash: sample.Now}
	}
	r.Folder = s.hideInPart(r.Folder)
	known, taken := slices.Clone(r.Parts), map[string]bool{}
	for i := range known {
		known[i].Name = s.hideInPart(known[i].Name)
		taken[known[i].Name] = true
	}
	for _, p := range r.Trained {
		if p.Name = s.hideInPart(p.Name); !taken[p.Name] { // else it was trained with two logins
			known, taken[p.Name] = append(known, p), true
		}
	}
	r.Parts, r.Trained = known[:len(r.Parts):len(r.Parts)], known[len(r.Parts):]
	renames := s.listing.ProposeRenames(known)
	doubted := slices.DeleteFunc(slices.Clone(renames), func(x parts.Rename) bool { return x.OnlySecrets })
	areSame, err := s.haveSameExamples(ctx, known, doubted)
	for _, x := range renames {
		if !x.OnlySecrets && areSame {
			s.renamed = append(s.renamed, renamedPart{x, known[x.Known].Name})
		}
		if x.OnlySecrets || areSame {
			known[x.Known].Name = s.listing.Names[x.Place]
		}
	}
	return err
}

// noteRenamed is for a job that keeps the parts of a record.
func (s *streamOpening) noteRenamed() {
	var names []string
	for _, x := range s.renamed {
		names = append(names, s.listing.Names[x.Place])
	}
	if len(names) > 0 {
		s.note("%s had other settings in earlier jobs, and count as the same parts: those that were compared have the same "+
			"first examples", parts.Count(names))
	}
}

// haveSameExamples reads up to four renamed parts, and compares their first examples with the
// hashes that an earlier job stored. It returns false if no renamed part has such a hash.
func (s *streamOpening) haveSameExamples(ctx context.Context, known []parts.Part, renames []parts.Rename) (bool, error) {
	var request pyproc.SurveyRequest
	var places []int
	var hashes []string
	for _, x := range renames {
		if probe := known[x.Known].Probe; probe.Hash != "" && len(places) < sampledParts {
			request.Sampled, request.Seeds = append(request.Sampled, len(places)), append(request.Seeds, probe.Seed)
			places, hashes = append(places, x.Place), append(hashes, probe.Hash)
		}
	}
	if len(places) == 0 {
		return false, nil
	}
	probing := *s
	probing.record, probing.places = &parts.Record{Parts: s.listing.Select(places)}, places
	found, err := probing.survey(ctx, request)
	return slices.Equal(found.Sampled, hashes), err
}
