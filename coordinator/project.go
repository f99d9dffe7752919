package coordinator

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore/claim"
	"github.com/ringleader-dev/ringleader/internal/identity"
	"github.com/ringleader-dev/ringleader/internal/place"
	"github.com/ringleader-dev/ringleader/internal/uploads"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/job/project"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

const (
	maxUploads  = 4 // complete ones at a time: each is in memory, packed and unpacked
	uploadLimit = 30 * time.Minute
)

// projectService implements rpcpb.ProjectServiceServer and rpcpb.ProjectDownloadServiceServer.
type projectService struct {
	rpcpb.UnimplementedProjectServiceServer
	rpcpb.UnimplementedProjectDownloadServiceServer
	cfg     *Config
	uploads *uploads.Queue
	stores  *storeService // decides who may read other people's projects
}

func newProjectService(cfg *Config) *projectService {
	return &projectService{cfg: cfg, uploads: uploads.NewQueue(maxUploads)}
}

// projectFolder returns the URL of the caller's projects. Each person has a folder, since all can
// see the digest of a project in its job.
func projectFolder(ctx context.Context, stores string) string {
	name := sha256.Sum256([]byte(identity.CallerOf(ctx).Name))
	return fmt.Sprintf("%s/%s/%x", strings.TrimRight(stores, "/"), claim.ProjectsFolder, name[:16])
}

var projectDigest = regexp.MustCompile(`^[0-9a-f]{64}$`)

// openFolder opens the store for the caller's project with a digest.
func (s *projectService) openFolder(ctx context.Context, digest string) (checkpoints.Store, error) {
	if s.cfg.Stores == "" || s.cfg.OpenStore == nil {
		return nil, status.Error(codes.FailedPrecondition, "the coordinators have no place for projects; start them with --stores")
	}
	if !projectDigest.MatchString(digest) {
		return nil, status.Errorf(codes.InvalidArgument, "digest %.100q: want 64 hex digits", digest)
	}
	store, err := s.cfg.OpenStore(ctx, projectFolder(ctx, s.cfg.Stores))
	return store, explainProjectStore(err)
}

// explainProjectStore gives an error of the store a code with which a client does not repeat the
// call: the store has made its own attempts.
func explainProjectStore(err error) error {
	if err == nil {
		return nil
	}
	return status.Errorf(codes.FailedPrecondition, "the coordinator cannot use its --stores: %v", err)
}

// FindProject implements the service.
func (s *projectService) FindProject(ctx context.Context, req *rpcpb.FindProjectRequest) (*rpcpb.FindProjectResponse, error) {
	store, err := s.openFolder(ctx, req.Digest)
	if err != nil {
		return nil, err
	}
	defer store.Close()
	name := project.ArchiveName(req.Digest)
	if _, err = store.Stat(ctx, name); err != nil && !errors.Is(err, checkpoints.ErrNotExist) {
		return nil, explainProjectStore(err)
	}
	return &rpcpb.FindProjectResponse{Url: projectFolder(ctx, s.cfg.Stores) + "/" + name, Stored: err == nil}, nil
}

// StoreProject implements the service.
func (s *projectService) StoreProject(stream rpcpb.ProjectService_StoreProjectServer) error {
	ctx, cancel := context.WithTimeout(stream.Context(), uploadLimit)
	defer cancel()
	part, err := stream.Recv()
	if err != nil {
		return err
	}
	name := project.ArchiveName(part.Digest)
	store, err := s.openFolder(ctx, part.Digest)
	if err != nil {
		return err
	}
	defer store.Close()
	receive := func(w io.Writer) (err error) {
		for size := 0; err == nil && size <= project.MaxArchive; part, err = stream.Recv() {
			if _, err := w.Write(part.Data); err != nil || ctx.Err() != nil {
				return cmp.Or(err, ctx.Err())
			}
			size += len(part.Data)
		}
		if errors.Is(err, io.EOF) {
			return nil
		}
		return err
	}
	err = s.uploads.Receive(ctx, identity.CallerOf(ctx).Name, receive, func(r io.Reader) error { return putProject(ctx, store, name, r) })
	switch {
	case errors.Is(err, uploads.ErrSpool):
		return status.Error(codes.ResourceExhausted, err.Error())
	case err != nil:
		return err // gRPC gives errors of a context their codes
	}
	return stream.SendAndClose(&rpcpb.StoreProjectResponse{})
}

// putProject checks a packed project, and stores it under its name.
func putProject(ctx context.Context, store checkpoints.Store, name string, r io.Reader) error {
	packed, err := io.ReadAll(r)
	if err != nil {
		return fmt.Errorf("%w: %w", uploads.ErrSpool, err)
	}
	if _, err := project.Read(bytes.NewReader(packed), name); err != nil {
		return status.Error(codes.InvalidArgument, err.Error())
	}
	sum := sha256.Sum256(packed)
	return explainProjectStore(store.Put(ctx, name, bytes.NewReader(packed), int64(len(packed)), sum[:], false))
}

// checkProject refuses a job whose project is another person's, or a folder that a worker would
// have to read for its submitter.
func checkProject(ctx context.Context, p *job.Program, stores string, unpinned bool) error {
	caller := identity.CallerOf(ctx)
	if p.Project != "" && (unpinned || caller.Role == identity.Submitter) {
		return status.Errorf(codes.InvalidArgument, "what.program.project is %q, and no project was uploaded; "+
			"want it as the part \"project\" of the request, or ringleader job submit", p.Project)
	}
	if p.Archive != "" && caller.Role == identity.Submitter && !isUploaded(p.Archive, projectFolder(ctx, stores)) {
		return status.Errorf(codes.PermissionDenied, "what.program.archive %s is no project of %s; want one that was uploaded under this name", p.Archive, caller)
	}
	return nil
}

// isUploaded reports whether a URL is one that FindProject returns for a folder.
func isUploaded(archive, folder string) bool {
	return archive == folder+"/"+place.Of(archive).Base() && place.Of(archive).Below(place.Of(folder))
}
