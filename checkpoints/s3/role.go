package s3

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/retry"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	awsconfig "github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/credentials/stscreds"
	"github.com/aws/aws-sdk-go-v2/service/sts"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/ringleader-dev/ringleader/checkpoints"
)

// renewalPause is the time between two attempts to renew a session that is still valid.
const renewalPause = 10 * time.Second

// roleProvider assumes the role of a profile, and implements credentials.Provider. Its caller holds
// a lock.
type roleProvider struct {
	config  Config
	now     func() time.Time
	session aws.Credentials
	renewAt time.Time
}

func (r *roleProvider) IsExpired() bool { return !r.now().Before(r.renewAt) }

func (r *roleProvider) Retrieve() (credentials.Value, error) { return r.RetrieveWithCredContext(nil) }

// RetrieveWithCredContext gets a new session, which is renewed after four fifths of its time. If
// that fails, the old session serves until it expires.
func (r *roleProvider) RetrieveWithCredContext(cc *credentials.CredContext) (credentials.Value, error) {
	ctx := context.Background()
	if cc != nil && cc.Context != nil {
		ctx = cc.Context
	}
	session, err := r.assumeRole(ctx)
	switch now := r.now(); {
	case err == nil:
		r.session, r.renewAt = session, now.Add(session.Expires.Sub(now)*4/5)
	case now.Add(renewalPause).Before(r.session.Expires):
		r.renewAt = now.Add(renewalPause)
	default:
		return credentials.Value{}, fmt.Errorf("%w: assume the role of AWS profile %q: %w", roleErrorKind(err), r.config.role.name, err)
	}
	return credentials.Value{
		AccessKeyID: r.session.AccessKeyID, SecretAccessKey: r.session.SecretAccessKey, SessionToken: r.session.SessionToken,
		Expiration: r.session.Expires, SignerType: credentials.SignatureV4,
	}, nil
}

// assumeRole reads the files anew, since the keys of the source profile may have been replaced.
func (r *roleProvider) assumeRole(ctx context.Context) (aws.Credentials, error) {
	c, p := &r.config, &r.config.role
	ctx, cancel := context.WithTimeout(ctx, c.Stall)
	defer cancel()
	// Sessions last long, so no connection is kept.
	client := awshttp.NewBuildableClient().WithTransportOptions(func(t *http.Transport) { t.DisableKeepAlives = true })
	loaded, err := awsconfig.LoadDefaultConfig(ctx,
		awsconfig.WithSharedConfigProfile(p.name),
		awsconfig.WithSharedConfigFiles([]string{p.configFile}), awsconfig.WithSharedCredentialsFiles([]string{p.credentialsFile}),
		awsconfig.WithRegion(cmp.Or(c.Region, "us-east-1")),
		awsconfig.WithAssumeRoleCredentialOptions(func(o *stscreds.AssumeRoleOptions) { aimClient(&o.Client, p.stsEndpoint) }),
		awsconfig.WithWebIdentityRoleCredentialOptions(func(o *stscreds.WebIdentityRoleOptions) { aimClient(&o.Client, p.stsEndpoint) }),
		awsconfig.WithHTTPClient(client), awsconfig.WithRetryMaxAttempts(c.Attempts))
	if err != nil {
		return aws.Credentials{}, err
	}
	return loaded.Credentials.Retrieve(ctx)
}

// aimClient points a client of STS at an endpoint, unless that is empty. AWS's package makes these
// clients before it reads AWS_ENDPOINT_URL and endpoint_url, and would ask Amazon.
func aimClient[Client any](client *Client, endpoint string) {
	if made, ok := any(*client).(*sts.Client); ok && endpoint != "" {
		*client = any(sts.New(made.Options(), func(o *sts.Options) { o.BaseEndpoint = &endpoint })).(Client)
	}
}

// roleErrorKind tells a service that is away or overloaded from a refusal or a wrong profile.
func roleErrorKind(err error) error {
	if errors.As(err, new(*retry.MaxAttemptsError)) || errors.As(err, new(*net.OpError)) || errors.As(err, new(*aws.RequestCanceledError)) ||
		errors.Is(err, context.DeadlineExceeded) {
		return checkpoints.ErrUnavailable
	}
	return checkpoints.ErrDenied
}
