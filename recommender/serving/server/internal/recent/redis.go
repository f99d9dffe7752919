package recent

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/logging"
	"github.com/redis/go-redis/v9/maintnotifications"
)

const (
	keyPrefix   = "ringleader:actions:"
	keysAtATime = 1000
)

// Redis is a Store in Redis or Valkey. Each user has a sorted set, whose members are actions as
// JSON, and whose scores are their arrivals in microseconds. Actions that arrive together are one
// microsecond apart, which keeps their order.
type Redis struct{ client *redis.Client }

// addScript is Add as one atomic step. Its first write must be ZADD: a full Redis refuses a script
// only until that has written something.
var addScript = redis.NewScript(`
local key, now, expired, most = KEYS[1], tonumber(ARGV[1]), tonumber(ARGV[2]), tonumber(ARGV[3])
for i = 5, #ARGV do
  local before = redis.call('ZSCORE', key, ARGV[i])
  if not before or tonumber(before) <= expired or cjson.decode(ARGV[i]).t == 0 then
    redis.call('ZADD', key, string.format('%.0f', now + i - 5), ARGV[i])
  end
end
redis.call('ZREMRANGEBYSCORE', key, '-inf', ARGV[2])
if redis.call('ZCARD', key) > most then
  local stored, entries = redis.call('ZRANGE', key, 0, -1, 'WITHSCORES'), {}
  for i = 1, #stored, 2 do
    local time = cjson.decode(stored[i]).t
    if time == 0 then time = math.floor(stored[i + 1] / 1000) end
    entries[#entries + 1] = {member = stored[i], time = time, place = i}
  end
  table.sort(entries, function(a, b) return a.time < b.time or a.time == b.time and a.place < b.place end)
  for i = 1, #entries - most do redis.call('ZREM', key, entries[i].member) end
end
return redis.call('PEXPIRE', key, ARGV[4])`)

// errURL does not quote the URL, which may have a password.
var errURL = errors.New("want redis://[USER:PASSWORD@]HOST[:PORT][/DATABASE], or rediss:// for TLS, " +
	"with a password's special characters escaped as in %2F")

// silenceLibrary stops the library's own log, since callers get all errors.
var silenceLibrary = sync.OnceFunc(logging.Disable)

// CheckURL returns the error that OpenRedis would return.
func CheckURL(address string) error {
	_, err := parseURL(address)
	return err
}

func parseURL(address string) (*redis.Options, error) {
	u, err := url.Parse(address)
	if err != nil || u.Scheme != "redis" && u.Scheme != "rediss" || u.Hostname() == "" {
		return nil, errURL
	}
	// An unescaped character has ended the password early, so the host may be a part of it.
	if strings.Contains(u.Path+u.RawQuery+u.Fragment, "@") {
		return nil, errURL
	}
	o, err := redis.ParseURL(address)
	if err != nil {
		return nil, errURL
	}
	return o, nil
}

// OpenRedis returns the store at a URL, without connecting. A password overrides the URL's.
func OpenRedis(address, password string) (*Redis, error) {
	o, err := parseURL(address)
	if err != nil {
		return nil, err
	}
	silenceLibrary()
	o.Password = cmp.Or(password, o.Password)
	o.ContextTimeoutEnabled = true
	o.MaxRetries = -1 // see call
	o.DialerRetries = 1
	o.Protocol = 2
	o.DisableIdentity = true
	o.MaintNotificationsConfig = &maintnotifications.Config{Mode: maintnotifications.ModeDisabled}
	return &Redis{redis.NewClient(o)}, nil
}

// Address returns the host and the port, without credentials.
func (r *Redis) Address() string { return r.client.Options().Addr }

// Needs tells a user what Probe demands.
const Needs = "want a primary that has this database and all keys, and a user with its password who may run EVAL, EVALSHA, DEL, PEXPIRE, " +
	"ZADD, ZCARD, ZRANGE, ZRANGEBYSCORE, ZREM, ZREMRANGEBYSCORE and ZSCORE on the keys " + keyPrefix + "*, " +
	"and SELECT for a database other than 0"

// probeUsers is the number of keys that Probe tries. If a cluster has its slots on several nodes,
// one of them is almost certainly elsewhere.
const probeUsers = 32

// Probe runs every command that the store needs, for users who do not exist. isPermanent says that
// waiting will not cure the error.
func (r *Redis) Probe(ctx context.Context) (isPermanent bool, err error) {
	users, now := make([]User, probeUsers), time.Now()
	for i := range users {
		rand.Read(users[i][:]) // it returns no errors
	}
	actions := make([]Action, MostActions+1) // so that the script drops one
	for i := range actions {
		actions[i].TimeMS = int64(i + 1)
	}
	if err = r.Forget(ctx, users); err == nil {
		if err = r.Add(ctx, users[0], actions, now); err == nil {
			_, err = r.Read(ctx, users[0], now)
		}
		err = cmp.Or(err, r.Forget(ctx, users[:1]))
	}
	_, isReply := errors.AsType[redis.Error](err)
	if err == nil || isReply {
		return isReply && !isPassing.MatchString(err.Error()), err
	}
	if cause := r.findTLSFault(context.WithoutCancel(ctx)); cause != nil {
		return true, cause
	}
	return false, err
}

// isPassing matches the replies of a Redis that is starting, full, busy or failing over.
var isPassing = regexp.MustCompile(`\b(LOADING|BUSY|OOM|MISCONF|TRYAGAIN|CLUSTERDOWN|MASTERDOWN|NOREPLICAS)\b|max number of clients`)

// call runs a command, and repeats it if the server has closed its connection. The library notices
// that in advance only without TLS, and after a quiet spell all idle connections may be closed.
func (r *Redis) call(ctx context.Context, command func() error) error {
	err := command()
	isClosed := func(cause error) bool { return errors.Is(err, cause) }
	for left := r.client.Options().PoolSize; left > 0 && ctx.Err() == nil && slices.ContainsFunc(closedErrors, isClosed); left-- {
		err = command()
	}
	return err
}

var closedErrors = []error{io.EOF, io.ErrUnexpectedEOF, syscall.ECONNRESET, syscall.EPIPE}

func formatKey(user User) string { return keyPrefix + hex.EncodeToString(user[:]) }

// Add implements Store.
func (r *Redis) Add(ctx context.Context, user User, actions []Action, now time.Time) error {
	args := []any{now.UnixMicro(), now.Add(-Lifetime).UnixMicro(), MostActions, Lifetime.Milliseconds()}
	for _, a := range actions {
		member, err := json.Marshal(a)
		if err != nil {
			return err
		}
		args = append(args, member)
	}
	return r.call(ctx, func() error { return addScript.Run(ctx, r.client, []string{formatKey(user)}, args...).Err() })
}

// Read implements Store.
func (r *Redis) Read(ctx context.Context, user User, now time.Time) ([]Entry, error) {
	alive := &redis.ZRangeBy{Min: "(" + strconv.FormatInt(now.Add(-Lifetime).UnixMicro(), 10), Max: "+inf", Count: MostActions}
	var members []redis.Z
	err := r.call(ctx, func() (err error) {
		members, err = r.client.ZRangeByScoreWithScores(ctx, formatKey(user), alive).Result()
		return err
	})
	if err != nil {
		return nil, err
	}
	var entries []Entry
	for _, m := range members {
		e := Entry{ArrivedMS: int64(m.Score) / 1000}
		text, _ := m.Member.(string)
		if err := json.Unmarshal([]byte(text), &e.Action); err != nil {
			return nil, fmt.Errorf("decode an action of %s: %w", formatKey(user), err)
		}
		entries = append(entries, e)
	}
	return entries, nil
}

// Forget implements Store. Each command has one key, since a Redis in cluster mode refuses keys of
// different slots.
func (r *Redis) Forget(ctx context.Context, users []User) error {
	for some := range slices.Chunk(users, keysAtATime) {
		err := r.call(ctx, func() error {
			commands := r.client.Pipeline()
			for _, user := range some {
				commands.Del(ctx, formatKey(user))
			}
			_, err := commands.Exec(ctx)
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// Close implements Store.
func (r *Redis) Close() error { return r.client.Close() }
