package chaos

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"time"

	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/s3/minio"
	"github.com/ringleader-dev/ringleader/cluster/local"
	"github.com/ringleader-dev/ringleader/lab/chaos/internal/faulthttp"
)

// s3Server is an S3 server behind a proxy that can let requests fail. One goroutine calls its
// methods.
type s3Server struct {
	minio *minio.Server
	proxy *faulthttp.Proxy
}

// bucket has the checkpoints of all clusters, each below a separate prefix.
const bucket = "chaos"

// startServer starts the MinIO server at the path binary, and its proxy.
func startServer(ctx context.Context, binary string) (_ *s3Server, err error) {
	s := &s3Server{}
	if s.minio, err = minio.Start(ctx, binary); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, s.close())
		}
	}()
	if err := s.minio.MakeBucket(bucket); err != nil {
		return nil, err
	}
	target, err := url.Parse(s.minio.Endpoint())
	if err != nil {
		return nil, err
	}
	if s.proxy, err = faulthttp.New(target); err != nil {
		return nil, err
	}
	return s, nil
}

// environment returns the AWS variables with which clients reach the server through the proxy.
func (s *s3Server) environment() map[string]string {
	variables := s.minio.Environment()
	variables["AWS_ENDPOINT_URL_S3"] = s.proxy.URL() // counts more than AWS_ENDPOINT_URL
	return variables
}

// getenv returns one of the variables of environment. Other variables are empty.
func (s *s3Server) getenv(name string) string { return s.environment()[name] }

func (s *s3Server) close() (err error) {
	if s.proxy != nil {
		err = s.proxy.Close()
	}
	return errors.Join(err, s.minio.Close())
}

// endFaults ends all faults, and returns when the server serves.
func (s *s3Server) endFaults(ctx context.Context) error {
	s.proxy.EndAll()
	return s.minio.Restart(ctx)
}

// openStore opens a store of the server, without the proxy.
func (s *s3Server) openStore(ctx context.Context, url string) (checkpoints.Store, error) {
	return open.Stores{Getenv: s.minio.Getenv}.OpenStore(ctx, url)
}

// proxyFaults gives each kind of fault of the S3 server that the proxy injects its name there.
var proxyFaults = map[string]faulthttp.Kind{
	"refuse": faulthttp.Refuse, "hang": faulthttp.Hang, "slow": faulthttp.Slow, "lose-answer": faulthttp.LoseAnswer,
	"cut-upload": faulthttp.CutUpload, "cut-download": faulthttp.CutDownload, "flip-upload": faulthttp.FlipUpload, "flip-download": faulthttp.FlipDownload,
}

// injectServerFault injects a fault into the S3 server of the run.
func (i *injector) injectServerFault(c *local.Cluster, n *injection) error {
	if n.kind != "kill" {
		n.request = i.server.proxy.Inject(proxyFaults[n.kind], n.placeSeed())
		if n.duration > 0 {
			time.AfterFunc(n.duration, n.request.End)
		}
		return nil
	}
	if !i.server.minio.Running() {
		return fmt.Errorf("the S3 server does not run: %w", errNoTarget)
	}
	i.server.minio.Kill()
	c.After(n.duration, func(context.Context) error { return i.server.minio.Launch() })
	return nil
}
