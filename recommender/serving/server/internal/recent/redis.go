package recent

import (
	"cmp"
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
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
	// One retry replaces a connection that a restart has closed. Requests cannot wait for more.
	o.MaxRetries = 1
	o.MinRetryBackoff = -1
	o.DialerRetries = 1
	o.Protocol = 2
	o.DisableIdentity = true
	o.MaintNotificationsConfig = &maintnotifications.Config{Mode: maintnotifications.ModeDisabled}
	return &Redis{redis.NewClient(o)}, nil
}

// Address returns the host and the port, without credentials.
func (r *Redis) Address() string { return r.client.Options().Addr }

// Ping tries the connection. isRefused says that Redis has answered, and rejects the credentials.
func (r *Redis) Ping(ctx context.Context) (isRefused bool, err error) {
	err = r.client.Ping(ctx).Err()
	return redis.IsAuthError(err), err
}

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
	return addScript.Run(ctx, r.client, []string{formatKey(user)}, args...).Err()
}

// Read implements Store.
func (r *Redis) Read(ctx context.Context, user User, now time.Time) ([]Entry, error) {
	alive := &redis.ZRangeBy{Min: "(" + strconv.FormatInt(now.Add(-Lifetime).UnixMicro(), 10), Max: "+inf", Count: MostActions}
	members, err := r.client.ZRangeByScoreWithScores(ctx, formatKey(user), alive).Result()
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

// Forget implements Store.
func (r *Redis) Forget(ctx context.Context, users []User) error {
	for some := range slices.Chunk(users, keysAtATime) {
		var keys []string
		for _, user := range some {
			keys = append(keys, formatKey(user))
		}
		if err := r.client.Del(ctx, keys...).Err(); err != nil {
			return err
		}
	}
	return nil
}

// Close implements Store.
func (r *Redis) Close() error { return r.client.Close() }
