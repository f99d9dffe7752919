package coordinator

import (
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore/claim"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore/outputs"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore/written"
	"github.com/ringleader-dev/ringleader/coordinator/state"
	"github.com/ringleader-dev/ringleader/job/project"
	"github.com/ringleader-dev/ringleader/proto/logpb"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// A file goes with deleted jobs if their lists have it, and no list of another job has. Earlier
// versions made no lists. Of their jobs, a file goes if it has one of Ringleader's names, and was
// written while the job existed. All times in this file are those of the store's clock.

// storeContent is what a deletion knows of one store.
type storeContent struct {
	files   []checkpoints.Info // without the claim
	lists   written.Lists
	deleted []claim.Deleted // the jobs whose files go: those of this deletion and of earlier ones
}

// timeSlack allows for stores whose times are whole seconds.
const timeSlack = time.Second

// addJob adds a job that is deleted. ahead is how far the store's clock is ahead of the leader's.
func (s *storeContent) addJob(j *logpb.Job, isNewStore bool, ahead time.Duration) {
	d := claim.Deleted{Job: j.Id, Until: time.UnixMilli(j.EndedMs).Add(ahead + timeSlack).UTC(), Step: -1}
	if !isNewStore {
		d.From = time.UnixMilli(j.SubmittedMs).Add(ahead - timeSlack).UTC()
	}
	recorded := map[string]bool{}
	if len(j.Generations) > 0 {
		d.Step = 0
	}
	for _, c := range state.ListCheckpoints(j) {
		recorded[c.Directory+"/"+checkpoints.ManifestName], d.Step = true, c.Step
	}
	for _, f := range s.files {
		if recorded[f.Name] && f.Modified.After(d.Until) { // the end has the time of another leader
			d.Until = f.Modified.Add(timeSlack).UTC()
		}
	}
	d.Unlisted = slices.ContainsFunc(s.files, func(f checkpoints.Info) bool {
		isSign := written.IsCurve(f.Name) || recorded[f.Name] || logName.MatchString(f.Name) && !s.lists.HasJob(j.Id)
		return isSign && s.lists.Writers(f.Name, f.Size) == nil && isFromItsTime(f, d)
	})
	s.deleted = append(s.deleted, d)
}

var (
	logName    = regexp.MustCompile(`^logs/[^/]+\.jsonl$`)
	sharedName = regexp.MustCompile(`^(` + checkpoints.SharedFolder + `/[0-9a-f]{32}\.safetensors|` +
		checkpoints.PartsFolder + `/[0-9a-f]{16}(\.json\.gz|-\d+\.size)|` +
		checkpoints.PartsFolder + `/files-\d+\.json|` + regexp.QuoteMeta(outputs.RunsName) + `|` +
		checkpoints.PlainFolder + `/[0-9a-f]{16}\.txt|` +
		checkpoints.TermsFolder + `/[0-9a-f]{16}\.json|` + project.CopyFolder + `/[0-9a-f]{64}\.zip)$`)
)

// isOwnName reports whether Ringleader writes files of this name.
func isOwnName(name string) bool {
	dir := path.Dir(name)
	return dir == outputs.Dir || dir == path.Base(dir) && checkpoints.IsFile(name) ||
		written.IsCurve(name) || written.IsList(name) || logName.MatchString(name) || sharedName.MatchString(name)
}

func isManifest(f checkpoints.Info) bool {
	return path.Base(f.Name) == checkpoints.ManifestName && isOwnName(f.Name) && checkpoints.IsFile(f.Name)
}

// isFromItsTime reports whether a file was written while a job existed. Workers store some last
// lines after the end, but no output and no complete checkpoint.
func isFromItsTime(f checkpoints.Info, d claim.Deleted) bool {
	until := d.Until
	if !isManifest(f) && path.Dir(f.Name) != outputs.Dir {
		until = until.Add(lastWrites)
	}
	return !f.Modified.Before(d.From) && !f.Modified.After(until)
}

// findOtherWriter returns a job that has written a file and is not deleted, or "".
func (s *storeContent) findOtherWriter(f checkpoints.Info) string {
	for _, id := range s.lists.Writers(f.Name, f.Size) {
		if !slices.ContainsFunc(s.deleted, func(d claim.Deleted) bool { return d.Job == id }) {
			return id
		}
	}
	return ""
}

func (s *storeContent) isAfterEnd(f checkpoints.Info) bool {
	return !slices.ContainsFunc(s.deleted, func(d claim.Deleted) bool { return !f.Modified.After(d.Until) })
}

// findContinuation returns why the whole store stays if a run has gone on in it after the deleted
// jobs, or "". That run may need any of their files.
func (s *storeContent) findContinuation() string {
	for _, f := range slices.Backward(s.files) {
		if isManifest(f) && s.isAfterEnd(f) {
			return fmt.Sprintf("its checkpoint %s was written after the job's end", path.Dir(f.Name))
		}
	}
	for _, f := range s.files {
		if other := s.findOtherWriter(f); written.IsList(f.Name) && other != "" && s.isAfterEnd(f) {
			return fmt.Sprintf("run %.100q has written to it after the job's end", other)
		}
	}
	return ""
}

// judgeFile returns why a file is not surely one of the deleted jobs', or "".
func (s *storeContent) judgeFile(f checkpoints.Info) string {
	const foreign, late = "the job has not written it", "it was written after the job's end"
	isListed := s.lists.Writers(f.Name, f.Size) != nil
	wrote := func(d claim.Deleted) bool {
		return d.Unlisted && isFromItsTime(f, d) && (!isManifest(f) || d.Step < 0 || stepOf(f) <= d.Step)
	}
	switch other := s.findOtherWriter(f); {
	case f.Name == checkpoints.PrunedName: // no job writes it, and no checkpoint needs it
		return ""
	case !isOwnName(f.Name):
		return foreign
	case other != "":
		return fmt.Sprintf("run %.100q has written it", other)
	case isListed && path.Dir(f.Name) == outputs.Dir && s.isAfterEnd(f):
		return late
	case isListed, slices.ContainsFunc(s.deleted, wrote):
		return ""
	case s.isAfterEnd(f):
		return late
	}
	return foreign
}

// stepOf returns the step of a checkpoint's file.
func stepOf(f checkpoints.Info) (step int64) {
	_, _ = fmt.Sscanf(f.Name, "step-%d-", &step) // isManifest has checked the name
	return step
}

// sortFiles divides the files into those that go and those that stay. A checkpoint that stays keeps
// all that it needs to be resumed, exported and compared.
func (s *storeContent) sortFiles() (gone []checkpoints.Info, left []*rpcpb.LeftFile, keepsCheckpoint bool) {
	reasons, whole := make([]string, len(s.files)), map[string]string{} // by folder
	for i, f := range s.files {
		switch reasons[i] = s.judgeFile(f); {
		case path.Base(f.Name) == claim.FileName:
			whole[path.Dir(f.Name)] = "it belongs to another store"
		case isManifest(f) && reasons[i] != "":
			whole[path.Dir(f.Name)], keepsCheckpoint = reasons[i], true
		}
	}
	for i, f := range s.files {
		reason := reasons[i]
		if why := whole[path.Dir(f.Name)]; why != "" {
			reason = why
		} else if reason == "" && keepsCheckpoint && (sharedName.MatchString(f.Name) || written.IsCurve(f.Name) || written.IsList(f.Name)) {
			reason = "a checkpoint that stays may need it"
		}
		if reason == "" {
			gone = append(gone, f)
		} else {
			left = append(left, &rpcpb.LeftFile{Name: strings.ToValidUTF8(f.Name, "?"), Reason: reason})
		}
	}
	return gone, left, keepsCheckpoint
}

// findLastWrite returns the time of the newest list of the deleted jobs, or the zero time.
func (s *storeContent) findLastWrite() (last time.Time) {
	for _, f := range s.files {
		isOwn := written.IsList(f.Name) && s.findOtherWriter(f) == "" || written.IsCurve(f.Name) && s.lists.Writers(f.Name, f.Size) == nil
		if isOwn && f.Modified.After(last) {
			last = f.Modified
		}
	}
	return last
}

// rankRemoval orders the files of a removal. The manifests go first, so that no reader finds half a
// checkpoint. The files by which the others are known go last, so that the next leader decides as
// this one has.
func rankRemoval(f checkpoints.Info) int {
	switch {
	case isManifest(f):
		return 0
	case logName.MatchString(f.Name):
		return 2
	case written.IsCurve(f.Name):
		return 3
	case written.IsList(f.Name):
		return 4
	}
	return 1
}
