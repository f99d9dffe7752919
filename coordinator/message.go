package coordinator

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/coordinator/state"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/job/hostprobe"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// Workers report what the leader writes into the log, sends to other workers and shows to people.
// The functions in this file refuse reports that no correct worker sends, before anything is done
// with them. The worker's stream then ends with the reason. Texts of errors may have any length:
// state.BoundText shortens them before they reach the log.

// Bounds on texts from outside, in bytes.
const (
	maxName = 256  // ids, addresses, file names
	maxURL  = 4096 // as in a job file
)

// checkText returns an error unless the value has at most max bytes, all of them printable.
func checkText(field, value string, max int) error {
	if len(value) > max || !utf8.ValidString(value) ||
		strings.ContainsFunc(value, func(r rune) bool { return !unicode.IsPrint(r) }) {
		return fmt.Errorf("%s %.100q of %d bytes: want at most %d printable characters", field, value, len(value), max)
	}
	return nil
}

// checkName returns an error unless the value is a text of 1 to maxName bytes.
func checkName(field, value string) error {
	if value == "" {
		return fmt.Errorf("%s is empty, want 1 to %d characters", field, maxName)
	}
	return checkText(field, value, maxName)
}

// checkRegister checks the first message of a worker's stream.
func checkRegister(r *rpcpb.Register) error {
	if r == nil {
		return errors.New("attach: the first message must be Register")
	}
	err := errors.Join(
		checkName("worker id", r.WorkerId), checkName("incarnation", r.Incarnation),
		checkName("address", r.Address), checkName("device", r.Device),
		checkText("host", r.Host, maxName), checkText("numerics class", r.NumericsClass, maxName))
	if _, bad := job.LabelsOf(r.Label); bad != nil {
		err = errors.Join(err, fmt.Errorf("it %w", bad))
	}
	if r.Holding != nil {
		err = errors.Join(err, checkHolding(r.Holding))
	}
	if err != nil {
		return fmt.Errorf("register worker %.100q: %w", r.WorkerId, err)
	}
	return nil
}

// checkMessage checks a later message of a worker's stream.
func checkMessage(m *rpcpb.AttachRequest) error {
	switch m := m.Message.(type) {
	case *rpcpb.AttachRequest_Holding:
		return checkHolding(m.Holding)
	case *rpcpb.AttachRequest_Progress:
		return errors.Join(checkStep(m.Progress.GetStep(), 0), checkStep(m.Progress.GetSteps(), 0))
	case *rpcpb.AttachRequest_PartsWritten:
		return checkParts(m.PartsWritten)
	case *rpcpb.AttachRequest_ManifestWritten:
		err := checkManifest(m.ManifestWritten.GetCheckpoint())
		for _, c := range m.ManifestWritten.GetInheritance().GetCheckpoints() {
			err = cmp.Or(err, checkManifest(c))
		}
		return err
	case *rpcpb.AttachRequest_Waiting:
		return checkStep(m.Waiting.GetStep(), 0)
	case *rpcpb.AttachRequest_CheckpointFailed:
		return checkStep(m.CheckpointFailed.GetStep(), 0)
	case *rpcpb.AttachRequest_CheckpointUnusable:
		return checkText("resume URL", m.CheckpointUnusable.GetResumeUrl(), maxURL)
	case *rpcpb.AttachRequest_CheckpointsFound:
		for _, c := range m.CheckpointsFound.GetCheckpoints() {
			if err := checkManifest(c); err != nil {
				return err
			}
		}
	case *rpcpb.AttachRequest_StoreSearched:
		for _, c := range slices.Concat(m.StoreSearched.GetWritten(), m.StoreSearched.GetEarlier()) {
			if err := checkManifest(c); err != nil {
				return err
			}
		}
	case *rpcpb.AttachRequest_Forgotten:
		return errors.Join(checkName("job id", m.Forgotten.GetId()), checkText("store", m.Forgotten.GetStore(), maxURL))
	case *rpcpb.AttachRequest_Evaluated:
		return checkStep(m.Evaluated.GetStep(), 0)
	case *rpcpb.AttachRequest_Prepared:
		p := m.Prepared
		return errors.Join(checkName("prepared: job id", p.GetJobId()),
			checkText("prepared: data digest", p.GetDataDigest(), maxName),
			checkText("prepared: start", p.GetStartFrom(), maxURL), checkText("prepared: start state", p.GetStartState(), maxName),
			checkText("prepared: numerics", p.GetNumerics(), maxURL), checkOrigin(p.GetStart().GetOrigin()),
			checkText("prepared: host probe", p.GetHostProbe(), hostprobe.MaxText),
			checkText("prepared: resume URL", p.GetResumeUrl(), maxURL), checkStep(p.GetResumeStep(), 0))
	}
	return nil
}

func checkOrigin(origin []byte) (err error) {
	if len(origin) > 0 {
		_, err = checkpoints.DecodeOrigin(origin)
	}
	return err
}

func checkStep(step, least int64) error {
	if step < least {
		return fmt.Errorf("step %d: want at least %d", step, least)
	}
	return nil
}

func checkHolding(h *rpcpb.Holding) error {
	err := errors.Join(checkName("job id", h.GetJobId()), checkStep(h.GetStep(), -1),
		checkText("culprit", h.GetCulprit(), maxName), checkDigests(h.GetDispute().GetDigests()),
		checkText("digest", h.GetDigest(), maxName), checkText("open digest", h.GetOpenDigest(), maxName))
	if n := len(h.GetDoubted()); n > state.MaxWorkers {
		err = errors.Join(err, fmt.Errorf("%d doubted ranks: want at most %d", n, state.MaxWorkers))
	}
	if err != nil {
		return fmt.Errorf("holding: %w", err)
	}
	return nil
}

// checkDigests checks the digests of a dispute, one for each member of a gang.
func checkDigests(digests []string) error {
	if len(digests) > state.MaxWorkers {
		return fmt.Errorf("dispute of %d members: want at most %d", len(digests), state.MaxWorkers)
	}
	for _, digest := range digests {
		if _, err := ringleader.ParseDigest(digest); err != nil {
			return fmt.Errorf("dispute: %w", err)
		}
	}
	return nil
}

func checkParts(p *rpcpb.PartsWritten) error {
	_, err := ringleader.ParseDigest(p.GetStateDigest())
	err = errors.Join(err, checkStep(p.GetStep(), 0))
	for _, f := range p.GetFiles() {
		err = errors.Join(err, checkName("file name", f.GetName()), checkName("sha256", f.GetSha256()))
	}
	if err != nil {
		return fmt.Errorf("parts written: %w", err)
	}
	return nil
}

// checkManifest also checks the directory, which follows from step and digest. Two checkpoints in
// one directory would delete each other.
func checkManifest(c *rpcpb.CheckpointInfo) error {
	digest, err := ringleader.ParseDigest(c.GetStateDigest())
	err = errors.Join(err, checkStep(c.GetStep(), 0), checkText("manifest sha256", c.GetManifestSha256(), maxName))
	if want := checkpoints.Dir(ringleader.Step(c.GetStep()), digest); err == nil && c.Directory != want {
		err = fmt.Errorf("directory %.100q, want %s", c.Directory, want)
	}
	if err != nil {
		return fmt.Errorf("manifest written: %w", err)
	}
	return nil
}
