package identity

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/peer"

	"github.com/ringleader-dev/ringleader/internal/testkit/faketime"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// callBy is the context of a call.
func callBy(t *testing.T, c Caller) context.Context {
	return peer.NewContext(t.Context(), &peer.Peer{Addr: &net.TCPAddr{IP: net.IPv4(10, 0, 0, 3), Port: 5}, AuthInfo: c})
}

func TestExpiredAndRevokedTokensAreRefused(t *testing.T) {
	standings := map[string]Standing{"LOST": Revoked, "NEW": LockedOut}
	guard := NewGuard(nil, func(t Token) Standing { return standings[t.Serial] })
	now := time.Now().Unix()
	for _, tc := range []struct {
		serial string
		until  int64
		want   string
	}{
		{"GOOD", now + 60, ""},
		{"OLD", now - 60, "expired on "},
		{"LOST", now + 60, "was revoked"},
		{"NEW", now + 60, "was revoked, because its name is locked out"},
	} {
		caller := Caller{Role: Viewer, Name: "ci", Token: &Token{Role: Viewer, Name: "ci", Serial: tc.serial, Until: tc.until}}
		err := guard.checkCall(callBy(t, caller), rpcpb.CoordinatorService_ListJobs_FullMethodName)
		if (err == nil) != (tc.want == "") || err != nil && !strings.Contains(err.Error(), tc.want) {
			t.Errorf("token %s: %v, want %q", tc.serial, err, tc.want)
		}
	}
	if uses := guard.Uses(); len(uses) != 1 || uses[0].Serial != "GOOD" || uses[0].From != "10.0.0.3:5" {
		t.Errorf("uses %+v, want one of GOOD", uses)
	}
}

// TestLogSaysWhoDidWhat: changes and refusals are logged with the person and the address, reading
// is not, and no text from outside reaches the log raw.
func TestLogSaysWhoDidWhat(t *testing.T) {
	var log strings.Builder
	guard := NewGuard(slog.New(slog.NewTextHandler(&log, nil)), nil)
	ann := callBy(t, Caller{Role: Admin, Name: "ann\x1b[2J"})
	cancel := &rpcpb.ControlJobRequest{Id: "job-x", Action: rpcpb.JobAction_JOB_ACTION_CANCEL}
	guard.recordCall(ann, rpcpb.CoordinatorService_ControlJob_FullMethodName, cancel, nil, nil)
	guard.recordCall(ann, rpcpb.CoordinatorService_GetJob_FullMethodName, &rpcpb.GetJobRequest{Id: "job-y"}, nil, nil)
	if guard.checkCall(callBy(t, Caller{Role: Viewer, Name: "bob"}), rpcpb.CoordinatorService_DrainWorker_FullMethodName) == nil {
		t.Error("a viewer may drain workers")
	}
	lines := strings.Split(strings.TrimSpace(log.String()), "\n")
	if len(lines) != 2 {
		t.Fatalf("%d lines, want 2:\n%s", len(lines), &log)
	}
	for i, want := range [][]string{
		{"call=ControlJob", "role=admin", "ann", "from=10.0.0.3:5", "request.id=job-x", "request.action=JOB_ACTION_CANCEL", "result=OK"},
		{"level=WARN", "call=DrainWorker", "role=viewer", "name=bob", "allowed: admin"},
	} {
		for _, w := range want {
			if !strings.Contains(lines[i], w) {
				t.Errorf("line %d lacks %q: %s", i+1, w, lines[i])
			}
		}
	}
	if strings.Contains(log.String(), "\x1b") {
		t.Error("a control character is in the log")
	}
}

func TestFloodOfRefusalsIsLoggedSlowly(t *testing.T) {
	faketime.Test(t, func(t *testing.T) {
		var log strings.Builder
		guard := NewGuard(slog.New(slog.NewTextHandler(&log, nil)), nil)
		from := &net.TCPAddr{IP: net.IPv4(10, 0, 0, 3)}
		for range 3 {
			for range 1000 {
				guard.RefuseConnection(from, fmt.Errorf("%w: no key", errRefused))
				guard.RefuseConnection(from, errors.New("EOF"))
			}
			time.Sleep(refusalEvery)
			synctest.Wait()
		}
		if n := strings.Count(log.String(), "\n"); n != 3 || !strings.Contains(log.String(), "others_since=999") {
			t.Errorf("%d lines, want 3 that count the others:\n%s", n, &log)
		}
	})
}
