package coordinator

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/ringleader-dev/ringleader/checkpoints"
	storedcurves "github.com/ringleader-dev/ringleader/checkpoints/curves"
	"github.com/ringleader-dev/ringleader/checkpoints/runlog"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore/claim"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore/outputs"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore/written"
	"github.com/ringleader-dev/ringleader/internal/identity"
	"github.com/ringleader-dev/ringleader/internal/place"
	"github.com/ringleader-dev/ringleader/proto/logpb"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// storeService reads the files of jobs for people who cannot reach the stores.
type storeService struct {
	rpcpb.UnimplementedStoreServiceServer
	jobs *service
}

// Sizes of the messages of a stream.
const (
	filesInMessage = 1000
	bytesInMessage = 256 << 10
)

// FindStore implements the service.
func (s *storeService) FindStore(ctx context.Context, req *rpcpb.FindStoreRequest) (*rpcpb.FindStoreResponse, error) {
	if _, err := s.jobs.confirmLeader(ctx); err != nil {
		return nil, err
	}
	j, err := s.findReadableJob(ctx, req.Id, req.CurvesOnly)
	return &rpcpb.FindStoreResponse{Id: j.GetId(), Url: j.GetDemand().GetStore()}, err
}

// isAmongCurves reports whether a name is that of a file of curves, or of their folder.
func isAmongCurves(name string) bool { return name == storedcurves.Dir+"/" || written.IsCurve(name) }

// findReadableJob returns the job with this id or key if the caller may read its files. All people
// may read its curves, as they may see the job.
func (s *storeService) findReadableJob(ctx context.Context, name string, curvesOnly bool) (*logpb.Job, error) {
	j, err := s.jobs.findJob(ctx, name)
	if err != nil {
		return nil, err
	}
	c, storeURL := s.jobs.c, j.Demand.Store
	guard := c.newGuard(c.fsm.View(), identity.CallerOf(ctx))
	switch {
	case curvesOnly:
	case identity.CallerOf(ctx).Role == identity.Viewer:
		return nil, status.Errorf(codes.PermissionDenied, "a viewer may read only the curves of job %s; the token is of %s", j.Id, identity.CallerOf(ctx))
	case !guard.MayRead(holderOf(j)):
		return nil, status.Errorf(codes.PermissionDenied, "%s; %s", status.Convert(checkOwner(ctx, j)).Message(), claim.AdviseSharing(holderOf(j)))
	}
	if !c.hasStores() {
		return nil, status.Errorf(codes.FailedPrecondition,
			"coordinators read only stores below --stores, and %s was started without it; the store is %s", c.addr, storeURL)
	}
	store := place.Of(storeURL)
	if !c.managesStore(store) || c.locateStore(storeURL) != store {
		return nil, status.Errorf(codes.FailedPrecondition,
			"coordinators read only stores below %s (--stores), without links and outside of its folders %s and %s; the store is %s",
			c.cfg.Stores, claim.ProjectsFolder, claim.RecordsFolder, storeURL)
	}
	if err := guard.CheckServing(ctx, store); err != nil && !curvesOnly {
		return nil, grpcError(err)
	}
	return j, nil
}

// jobFolders are the folders of a job's store besides its checkpoints.
var jobFolders = []string{
	checkpoints.SharedFolder, checkpoints.TermsFolder, checkpoints.PartsFolder, checkpoints.PlainFolder,
	storedcurves.Dir, runlog.Dir, outputs.Dir,
}

// isJobFile reports whether Ringleader writes a file of this name into a job's store. All these
// files are exactly one folder deep, so a store shows none of a store above or below it.
func isJobFile(name string) bool {
	folder, file, found := strings.Cut(name, "/")
	return found && !strings.Contains(file, "/") &&
		(checkpoints.IsDir(folder) || slices.Contains(jobFolders, folder))
}

// ListFiles implements the service.
func (s *storeService) ListFiles(req *rpcpb.ListFilesRequest, stream rpcpb.StoreService_ListFilesServer) error {
	j, err := s.findReadableJob(stream.Context(), req.Id, isAmongCurves(req.Prefix))
	if err != nil {
		return err
	}
	var found []checkpoints.Info
	store, err := s.jobs.c.cfg.OpenStore(stream.Context(), j.Demand.Store)
	if err == nil {
		defer store.Close()
		found, err = store.List(stream.Context(), req.Prefix)
	}
	if err != nil {
		return stream.Send(&rpcpb.ListFilesResponse{Failure: describeFailure(err)})
	}
	found = slices.DeleteFunc(found, func(f checkpoints.Info) bool { return !isJobFile(f.Name) })
	for part := range slices.Chunk(found, filesInMessage) {
		m := &rpcpb.ListFilesResponse{}
		for _, f := range part {
			m.Files = append(m.Files, describeFile(f))
		}
		if err := stream.Send(m); err != nil {
			return err
		}
	}
	return nil
}

// ReadFile implements the service.
func (s *storeService) ReadFile(req *rpcpb.ReadFileRequest, stream rpcpb.StoreService_ReadFileServer) error {
	j, err := s.findReadableJob(stream.Context(), req.Id, isAmongCurves(req.Name))
	if err != nil {
		return err
	}
	if err := s.sendFile(j.Demand.Store, req, stream); err != nil {
		return stream.Send(&rpcpb.ReadFileResponse{Failure: describeFailure(err)})
	}
	return nil
}

func (s *storeService) sendFile(storeURL string, req *rpcpb.ReadFileRequest, stream rpcpb.StoreService_ReadFileServer) error {
	if err := checkpoints.CheckName(req.Name); err != nil {
		return err
	}
	if !isJobFile(req.Name) && !s.mayReadCopy(stream.Context(), req) {
		return fmt.Errorf("open %s: %w among the checkpoints, curves, logs and outputs", req.Name, checkpoints.ErrNotExist)
	}
	ctx := stream.Context()
	store, err := s.jobs.c.cfg.OpenStore(ctx, storeURL)
	if err != nil {
		return err
	}
	defer store.Close()
	if req.DescribeOnly {
		info, err := store.Stat(ctx, req.Name)
		if err != nil {
			return err
		}
		return stream.Send(&rpcpb.ReadFileResponse{File: describeFile(info)})
	}
	body, err := store.Open(ctx, req.Name)
	if err != nil {
		return err
	}
	defer body.Close()
	for {
		// gRPC may use a message after Send has returned.
		part, err := io.ReadAll(io.LimitReader(body, bytesInMessage))
		if err == nil {
			err = stream.Send(&rpcpb.ReadFileResponse{Data: part})
		}
		if err != nil || len(part) < bytesInMessage {
			return err
		}
	}
}

func describeFile(f checkpoints.Info) *rpcpb.StoredFile {
	return &rpcpb.StoredFile{Name: f.Name, Size: f.Size, ModifiedNs: f.Modified.UnixNano()}
}

func describeFailure(err error) *rpcpb.StoreFailure {
	return &rpcpb.StoreFailure{
		Text:    strings.ToValidUTF8(err.Error(), "?"),
		Missing: errors.Is(err, checkpoints.ErrNotExist), Denied: errors.Is(err, checkpoints.ErrDenied),
	}
}
