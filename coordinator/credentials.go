package coordinator

import (
	"context"
	"fmt"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/ringleader-dev/ringleader/coordinator/state"
	"github.com/ringleader-dev/ringleader/internal/identity"
	"github.com/ringleader-dev/ringleader/internal/printable"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/job/jobview"
	"github.com/ringleader-dev/ringleader/job/sweep"
	"github.com/ringleader-dev/ringleader/proto/logpb"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// Every token sees every job, and a job may have credentials in its program, in its config, or in
// what an earlier version has stored. Commands, the HTTP API and pages all get jobs over gRPC, so
// the server hides credentials in its answers.

// hideCredentials returns the options of a server that does so.
func (c *Coordinator) hideCredentials() []grpc.ServerOption {
	return []grpc.ServerOption{
		grpc.ChainUnaryInterceptor(func(ctx context.Context, req any, _ *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
			answer, err := handle(ctx, req)
			if err == nil {
				hideInAnswer(c.fsm.View(), identity.CallerOf(ctx), answer)
			}
			return answer, err
		}),
		grpc.ChainStreamInterceptor(func(srv any, stream grpc.ServerStream, _ *grpc.StreamServerInfo, handle grpc.StreamHandler) error {
			return handle(srv, hidingStream{stream, c})
		}),
	}
}

type hidingStream struct {
	grpc.ServerStream
	c *Coordinator
}

func (s hidingStream) SendMsg(answer any) error {
	hideInAnswer(s.c.fsm.View(), identity.CallerOf(s.Context()), answer)
	return s.ServerStream.SendMsg(answer)
}

// hideInAnswer changes the jobs in the fields of an answer. Each answer has its own JobInfo.
func hideInAnswer(v state.View, caller identity.Caller, answer any) {
	message, ok := answer.(proto.Message)
	if !ok {
		return
	}
	jobs := (*rpcpb.JobInfo)(nil).ProtoReflect().Descriptor()
	message.ProtoReflect().Range(func(field protoreflect.FieldDescriptor, value protoreflect.Value) bool {
		switch {
		case field.Message() != jobs:
		case field.IsList():
			for i := range value.List().Len() {
				hideInJob(v, caller, value.List().Get(i).Message().Interface().(*rpcpb.JobInfo))
			}
		default:
			hideInJob(v, caller, value.Message().Interface().(*rpcpb.JobInfo))
		}
		return true
	})
}

// hideInJob leaves the spec to those who may control the job, so that they can submit it again.
func hideInJob(v state.View, caller identity.Caller, j *rpcpb.JobInfo) {
	j.Reason = printable.HideCredentials(j.Reason)
	for _, e := range j.Events {
		e.Text = printable.HideCredentials(e.Text)
	}
	for _, g := range j.Generations {
		g.Reason = printable.HideCredentials(g.Reason)
	}
	if len(j.Spec) > 0 {
		j.Spec = printable.DropPartNames(j.Spec)
	}
	if caller.Role == identity.Viewer || caller.Role == identity.Submitter && caller.Name != j.Owner {
		if known := v.Job(j.Id); caller.Role == identity.Viewer || known == nil || !isTeammate(v, caller, known) {
			hideProgram(j, known.GetSpec())
		}
		if j.Key = sweep.HideValues(j.Key); len(j.Spec) > 0 {
			j.Spec = []byte(printable.HideInJSON(string(j.Spec)))
		}
	}
}

// isTeammate reports whether a submitter may read the logs of someone else's job, and so may see
// its source too. It decides from the replicated state alone, without opening the job's store.
func isTeammate(v state.View, caller identity.Caller, j *logpb.Job) bool {
	return mayReadJob(describePerson(v, caller), j) && !j.Demand.Admission.GetPrivateStore()
}

// hideProgram masks the source of a job's program, and the words in its config that look like API
// keys. It also masks such a word where an error or an event quotes it from the program.
//
// The jobs in a list come without their specs. For those, the words are looked up in stored, which
// is the job's spec in the replicated state. An archived job has none, so all of them are masked.
func hideProgram(j *rpcpb.JobInfo, stored []byte) {
	spec := j.Spec
	isInProgram := func(word string) bool {
		parsed, err := job.FromCanonical(stored)
		if len(spec) > 0 {
			parsed, err = job.FromCanonical(spec)
		}
		p := parsed.What.Program
		return err != nil || strings.Contains(p.Source, word) || strings.Contains(string(p.Config), word)
	}
	j.Reason = printable.HideKeys(j.Reason, isInProgram)
	for _, e := range j.Events {
		e.Text = printable.HideKeys(e.Text, isInProgram)
	}
	for _, g := range j.Generations {
		g.Reason = printable.HideKeys(g.Reason, isInProgram)
	}
	if len(spec) > 0 {
		j.Spec = jobview.HideProgram(spec)
	}
}

// refuseCredentials keeps the credentials in the places of a submission out of the log.
// job.Spec.Validate cannot do so, because it must accept the jobs that are stored.
func refuseCredentials(spec *job.Spec, req *rpcpb.SubmitJobRequest) error {
	for _, p := range []struct{ field, url string }{
		{"how.store", spec.How.Store}, {"how.store", req.StorePlace}, {"resume", req.ResumeUrl},
		{"resume", req.Start.GetResumeName()}, {"what.start.from", req.Start.GetStartName()},
		{"what.data", spec.What.Data}, {"what.start.from", spec.What.Start.From},
		{"what.program.archive", spec.What.Program.Archive}, {"stored_files.archive", req.StoredFiles.GetArchive()},
	} {
		_, rest, _ := strings.Cut(p.url, "://")
		// A slash in a password ends the host early. No bucket has a colon in its name.
		host, _, _ := strings.Cut(rest, "/")
		hasLogin := strings.ContainsAny(host, ":@") && strings.Contains(rest, "@")
		if hasLogin || printable.HideCredentials(p.url) != p.url {
			return fmt.Errorf("%s has a user, password or signature in its URL, which would be stored with the job; "+
				"want s3://BUCKET/PREFIX, and the credentials in the environment of each worker", p.field)
		}
	}
	return nil
}
