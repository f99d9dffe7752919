package s3

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/retry"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	awsconfig "github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/credentials/ec2rolecreds"
	"github.com/aws/aws-sdk-go-v2/credentials/endpointcreds"
	"github.com/aws/aws-sdk-go-v2/credentials/processcreds"
	"github.com/aws/aws-sdk-go-v2/credentials/ssocreds"
	"github.com/aws/aws-sdk-go-v2/credentials/stscreds"
	"github.com/aws/aws-sdk-go-v2/service/sts"
	"github.com/aws/smithy-go/logging"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/ringleader-dev/ringleader/checkpoints"
)

// renewalPause is the time between two attempts to renew a session that is still valid.
const renewalPause = 10 * time.Second

// findCredentials returns the keys of the configuration, or else credentials that AWS's package
// finds and renews. Its errors have a kind of package checkpoints.
func (c Config) findCredentials(ctx context.Context) (*credentials.Credentials, error) {
	if c.AccessKey != "" {
		return credentials.NewStaticV4(c.AccessKey, c.SecretKey, c.SessionToken), nil
	}
	if c.profile == (profile{}) { // FromURL has read no variables, and AWS's package lacks MinIO's
		for _, keys := range []*credentials.Credentials{credentials.NewEnvAWS(), credentials.NewEnvMinio()} {
			if v, err := keys.GetWithContext(nil); err == nil && v.AccessKeyID != "" && v.SecretAccessKey != "" {
				return keys, nil
			}
		}
	}
	found := credentials.New(&sessionProvider{config: c, now: time.Now})
	_, err := found.GetWithContext(&credentials.CredContext{Context: ctx})
	return found, err
}

// sessionProvider implements credentials.Provider with AWS's package. Its caller holds a lock.
type sessionProvider struct {
	config Config
	now    func() time.Time
	lease
}

func (r *sessionProvider) IsExpired() bool {
	return !r.session.HasKeys() || r.session.CanExpire && !r.now().Before(r.renewAt)
}

func (r *sessionProvider) Retrieve() (credentials.Value, error) {
	return r.RetrieveWithCredContext(nil)
}

// RetrieveWithCredContext returns the session of this process, which is renewed after four fifths
// of its time. If that fails, the old session serves until it expires.
func (r *sessionProvider) RetrieveWithCredContext(cc *credentials.CredContext) (credentials.Value, error) {
	ctx := context.Background()
	if cc != nil && cc.Context != nil {
		ctx = cc.Context
	}
	source := r.config.identifySource()
	shared, found := sharedSessions.Load(source)
	if found {
		r.lease = shared.(lease)
	}
	if !found || r.IsExpired() {
		if err := r.renewSession(ctx); err != nil {
			return credentials.Value{}, err
		}
		if r.session.CanExpire { // other keys may be replaced at any time
			sharedSessions.Store(source, r.lease)
		}
	}
	return credentials.Value{
		AccessKeyID: r.session.AccessKeyID, SecretAccessKey: r.session.SecretAccessKey, SessionToken: r.session.SessionToken,
		Expiration: r.session.Expires, SignerType: credentials.SignatureV4,
	}, nil
}

func (r *sessionProvider) renewSession(ctx context.Context) error {
	session, err := r.fetchSession(ctx)
	switch now := r.now(); {
	case err == nil:
		r.lease = lease{session, now.Add(session.Expires.Sub(now) / 5 * 4)}
	case now.Add(renewalPause).Before(r.session.Expires):
		r.renewAt = now.Add(renewalPause)
	default:
		return err
	}
	return nil
}

// fetchSession reads the files anew, since the keys of a source profile may have been replaced.
func (r *sessionProvider) fetchSession(ctx context.Context) (aws.Credentials, error) {
	limited, cancel := context.WithTimeout(ctx, r.config.Stall)
	defer cancel()
	source := "get AWS's credentials"
	if name := r.config.profile.name; name != "" {
		source = fmt.Sprintf("get the credentials of AWS profile %q", name)
	}
	provider, err := r.config.chooseProvider(limited)
	if err != nil {
		return aws.Credentials{}, fmt.Errorf("%w: %s: %w", checkpoints.ErrDenied, source, err)
	}
	session, err := provider.Retrieve(limited)
	if err == nil {
		return session, nil
	}
	switch {
	case r.config.profile.hasRole:
		source = fmt.Sprintf("assume the role of AWS profile %q", r.config.profile.nameOrDefault())
	case aws.IsCredentialsProvider(provider, (*stscreds.WebIdentityRoleProvider)(nil)):
		source = "assume AWS_ROLE_ARN with AWS_WEB_IDENTITY_TOKEN_FILE"
	case aws.IsCredentialsProvider(provider, (*ssocreds.Provider)(nil)):
		source += ", which aws sso login renews"
	case aws.IsCredentialsProvider(provider, (*ec2rolecreds.Provider)(nil)), aws.IsCredentialsProvider(provider, (*endpointcreds.Provider)(nil)):
		source = "get the role of this machine"
		if isOverloaded(err) {
			return session, fmt.Errorf("%w: %s: %w", checkpoints.ErrUnavailable, source, err)
		}
		if !r.session.HasKeys() && ctx.Err() == nil { // most machines have no such service
			return session, fmt.Errorf("%w: no credentials: AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY are not set, "+
				"the shared files have none, and this machine has no role (%w)", checkpoints.ErrDenied, findCause(err))
		}
	}
	if failed, ok := errors.AsType[*processcreds.ProviderError](err); ok {
		err = fmt.Errorf("credential_process: %w", findCause(failed.Err)) // err quotes keys
	}
	return session, fmt.Errorf("%w: %s: %w", sessionErrorKind(err), source, err)
}

// isOverloaded reports whether a service has answered that it cannot serve now. So it exists.
func isOverloaded(err error) bool {
	var answer interface{ HTTPStatusCode() int }
	if !errors.As(err, &answer) {
		return false
	}
	return slices.Contains([]int{http.StatusTooManyRequests, http.StatusInternalServerError, http.StatusServiceUnavailable}, answer.HTTPStatusCode())
}

// findCause returns the innermost error of a chain.
func findCause(err error) error {
	for errors.Unwrap(err) != nil {
		err = errors.Unwrap(err)
	}
	return err
}

// chooseProvider lets AWS's package choose one source. It tries no other if that one fails.
func (c Config) chooseProvider(ctx context.Context) (aws.CredentialsProvider, error) {
	trust, err := c.readAuthorities()
	if err != nil {
		return nil, err
	}
	client := awshttp.NewBuildableClient().WithTransportOptions(func(t *http.Transport) {
		t.DisableKeepAlives = true // sessions last long
		if trust != nil {
			t.TLSClientConfig.RootCAs = trust.RootCAs
		}
	})
	p := c.profile
	options := []func(*awsconfig.LoadOptions) error{
		awsconfig.WithRegion(cmp.Or(c.Region, "us-east-1")),
		awsconfig.WithAssumeRoleCredentialOptions(func(o *stscreds.AssumeRoleOptions) { aimClient(&o.Client, p.stsEndpoint) }),
		awsconfig.WithWebIdentityRoleCredentialOptions(func(o *stscreds.WebIdentityRoleOptions) { aimClient(&o.Client, p.stsEndpoint) }),
		awsconfig.WithHTTPClient(client), awsconfig.WithRetryMaxAttempts(c.Attempts), awsconfig.WithLogger(logging.Nop{}),
	}
	if p.name != "" || p.hasRole { // the profile must then exist, and precedes variables
		options = append(options, awsconfig.WithSharedConfigProfile(p.nameOrDefault()))
	}
	if p.configFile != "" || p.credentialsFile != "" {
		options = append(options,
			awsconfig.WithSharedConfigFiles([]string{p.configFile}), awsconfig.WithSharedCredentialsFiles([]string{p.credentialsFile}))
	}
	loaded, err := awsconfig.LoadDefaultConfig(ctx, options...)
	return loaded.Credentials, err
}

// aimClient points a client of STS at an endpoint, unless that is empty. AWS's package makes these
// clients before it reads AWS_ENDPOINT_URL and endpoint_url, and would ask Amazon.
func aimClient[Client any](client *Client, endpoint string) {
	if made, ok := any(*client).(*sts.Client); ok && endpoint != "" {
		*client = any(sts.New(made.Options(), func(o *sts.Options) { o.BaseEndpoint = &endpoint })).(Client)
	}
}

// sessionErrorKind tells a service that is away or overloaded from a refusal or a wrong profile.
func sessionErrorKind(err error) error {
	if errors.As(err, new(*retry.MaxAttemptsError)) || errors.As(err, new(*net.OpError)) || errors.As(err, new(*aws.RequestCanceledError)) ||
		errors.Is(err, context.DeadlineExceeded) {
		return checkpoints.ErrUnavailable
	}
	return checkpoints.ErrDenied
}
