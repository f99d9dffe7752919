package removal

import (
	"context"
	"errors"
	"path"
	"regexp"
	"time"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore/claim"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore/written"
)

// LastWrites is the time that workers get to store their last lines after a job has ended.
const LastWrites = 5 * time.Second

// timeSlack allows for times in whole seconds.
const timeSlack = time.Second

// maxLog is well above the size of a worker's log.
const maxLog = 4 << 20

var jobField = regexp.MustCompile(`"job":"([^"]+)"`)

// unlistedFiles has what the files that no list names say about themselves. Workers of earlier
// versions made no lists. A log is their job's if it names the job, and a checkpoint or a file of
// curves if it records a time at which the job existed. Outputs record nothing, so they stay.
type unlistedFiles map[string]unlistedFile

type unlistedFile struct {
	time      time.Time       // in a manifest, or in the name of a file of curves
	isDamaged bool            // a manifest that no version can read
	jobs      map[string]bool // that a log names
}

func readUnlisted(ctx context.Context, store checkpoints.Store, files []checkpoints.Info, lists written.Lists) (unlistedFiles, error) {
	found := unlistedFiles{}
	for _, f := range files {
		if !IsOwnName(f.Name) || lists.Writers(f.Name, f.Size) != nil {
			continue
		}
		file, err := readUnlistedFile(ctx, store, f.Name)
		if errors.Is(err, checkpoints.ErrUnavailable) {
			return nil, err
		} else if err == nil { // a file that cannot be read is nobody's
			found[f.Name] = file
		}
	}
	return found, nil
}

func readUnlistedFile(ctx context.Context, store checkpoints.Store, name string) (unlistedFile, error) {
	switch {
	case IsManifest(name):
		m, _, err := checkpoints.ReadManifest(ctx, store, path.Dir(name))
		if checkpoints.IsDamage(err) {
			return unlistedFile{isDamaged: true}, nil
		} else if err != nil {
			return unlistedFile{}, err
		}
		return unlistedFile{time: m.Volatile.Time}, nil
	case logName.MatchString(name):
		text, err := checkpoints.ReadObject(ctx, store, name, maxLog)
		jobs := map[string]bool{}
		for _, match := range jobField.FindAllSubmatch(text, -1) {
			jobs[string(match[1])] = true
		}
		return unlistedFile{jobs: jobs}, err
	}
	return unlistedFile{time: written.TimeOfCurve(name)}, nil
}

// describeJob returns what a claim must remember to find the files of a deleted job.
func (u unlistedFiles) describeJob(j Job) claim.Deleted {
	d := claim.Deleted{Job: j.ID, Until: j.Ended.Add(timeSlack).UTC(), Step: -1}
	if !j.IsNewStore {
		d.From = j.Submitted.Add(-timeSlack).UTC()
	}
	if j.HasTrained {
		d.Step = 0
	}
	for _, dir := range j.Checkpoints {
		step, _ := checkpoints.StepOfDir(dir)
		d.Step = max(d.Step, int64(step))
		manifest, isUnlisted := u[path.Join(dir, checkpoints.ManifestName)]
		d.Unlisted = d.Unlisted || isUnlisted
		if manifest.time.After(d.Until) { // a worker's clock was ahead
			d.Until = manifest.time
		}
	}
	for name := range u {
		d.Unlisted = d.Unlisted || (written.IsCurve(name) || logName.MatchString(name)) && u.isOf(d, name)
	}
	return d
}

// isOf reports whether a file is an unlisted one of a job whose workers made no lists.
func (u unlistedFiles) isOf(d claim.Deleted, name string) bool {
	f, isUnlisted := u[name]
	switch {
	case !isUnlisted:
		return false
	case IsManifest(name):
		step, _ := checkpoints.StepOfDir(path.Dir(name))
		return (d.Step < 0 || int64(step) <= d.Step) && (f.isDamaged || isBetween(f.time, d.From, d.Until))
	case logName.MatchString(name):
		return f.jobs[d.Job]
	case written.IsCurve(name):
		return isBetween(f.time, d.From, d.Until.Add(LastWrites))
	}
	// SortFiles keeps these with any checkpoint that needs them. Terms may be a person's choice.
	return sharedName.MatchString(name) && path.Dir(name) != checkpoints.TermsFolder || checkpoints.IsFile(name)
}

func isBetween(t, from, until time.Time) bool {
	return !t.IsZero() && !t.Before(from) && !t.After(until)
}
