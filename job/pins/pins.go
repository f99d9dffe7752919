// Package pins lists the fields that opening a job fills in, and copies them between the job, the
// answer of an opener, and the message of a worker.
package pins

import (
	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// text is one pinned text in its three places.
type text struct {
	what, pin, message *string
	given              bool // a job file may set the field, and opening the job then keeps it
}

func listTexts(w *job.What, p *job.Pin, m *rpcpb.Prepared) []text {
	return []text{
		{&w.DataDigest, &p.DataDigest, &m.DataDigest, true},
		{&w.Ranker.Encoding, &p.Encoding, &m.Encoding, false},
		{&w.Start.From, &p.Start.From, &m.StartFrom, true},
		{&w.Start.State, &p.Start.State, &m.StartState, true},
		{&w.Program.Numerics, &p.Numerics, &m.Numerics, false},
		{&w.Program.Shuffle, &p.Shuffle, &m.Shuffle, true},
		{&w.Program.DataSample, &p.DataSample, &m.DataSample, false},
		{&w.Program.Files, &p.Files, &m.Files, true},
		{&w.Program.Packages, &p.Packages, &m.Packages, true},
		{&w.Program.Host, &p.Host, &m.ProgramHost, true},
		{(*string)(&w.Program.Corrections), &p.Corrections, &m.Corrections, false},
	}
}

// Of returns the pinned fields of a job that has been opened, and resumes from a checkpoint or
// none.
func Of(w job.What, resumeURL string, step ringleader.Step) job.Pin {
	p := job.Pin{Examples: w.Program.Examples, Joint: w.Program.Joint, ResumeURL: resumeURL, ResumeStep: step}
	p.DataVersion, p.FirstEpoch = w.DataVersion, w.Program.FirstEpoch
	p.UsesEpochs, p.StreamVersion, p.GradientVersion = w.Program.UsesEpochs, w.Program.StreamVersion, w.Program.GradientVersion
	for _, t := range listTexts(&w, &p, new(rpcpb.Prepared)) {
		*t.pin = *t.what
	}
	return p
}

// Report puts the pinned fields into a worker's answer.
func Report(p job.Pin, m *rpcpb.Prepared) {
	m.Examples, m.Joint, m.UsesEpochs = int64(p.Examples), p.Joint, p.UsesEpochs
	m.StreamVersion, m.GradientVersion = int32(p.StreamVersion), int32(p.GradientVersion)
	m.ResumeUrl, m.ResumeStep, m.Continues = p.ResumeURL, int64(p.ResumeStep), p.Continues
	m.DataVersion = int32(p.DataVersion)
	m.FirstEpochStep, m.FirstEpochAfter = p.FirstEpoch.Step, p.FirstEpoch.After
	m.HostProbe = p.HostProbe
	for _, t := range listTexts(new(job.What), &p, m) {
		*t.message = *t.pin
	}
}

// Complete puts the fields of a worker's answer into a job.
func Complete(w *job.What, m *rpcpb.Prepared) {
	w.Program.Examples, w.Program.Joint, w.Program.UsesEpochs = int(m.Examples), m.Joint, m.UsesEpochs
	w.DataVersion = int(m.DataVersion)
	w.Program.FirstEpoch = job.FirstEpoch{Step: m.FirstEpochStep, After: m.FirstEpochAfter}
	w.Program.StreamVersion, w.Program.GradientVersion = int(m.StreamVersion), int(m.GradientVersion)
	for _, t := range listTexts(w, new(job.Pin), m) {
		*t.what = *t.message
	}
}

// Borrow completes a job that no machine has opened with the fields of an opened one. The two are
// equal afterwards if they can have come from the same job file.
func Borrow(w *job.What, opened job.What) {
	p := Of(opened, "", 0)
	w.DataVersion, w.Program.FirstEpoch = p.DataVersion, p.FirstEpoch
	w.Program.Examples, w.Program.Joint, w.Program.UsesEpochs = p.Examples, p.Joint, p.UsesEpochs
	w.Program.StreamVersion, w.Program.GradientVersion = p.StreamVersion, p.GradientVersion
	for _, t := range listTexts(w, &p, new(rpcpb.Prepared)) {
		if !t.given || *t.what == "" {
			*t.what = *t.pin
		}
	}
}
