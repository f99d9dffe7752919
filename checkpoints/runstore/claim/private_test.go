package claim

import (
	"errors"
	"os"
	"testing"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/internal/place"
)

func TestPrivatePlaces(t *testing.T) {
	top := t.TempDir()
	t.Chdir(top)
	if err := errors.Join(os.MkdirAll("w/stores", 0o777), os.Mkdir("keys", 0o777), os.WriteFile("key", nil, 0o600),
		os.Symlink("../key", "keys/token"), os.Symlink("w", "link"), os.Symlink("..", "w/stores/up")); err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string]struct{ write, read bool }{
		"/w": {}, "/w/run": {}, "/link/run": {}, "/w/stores/up/data": {}, "/w/stores/../data": {}, "/w/stores/cache/x": {},
		"/keys/token": {}, "/key": {}, "/keys": {read: true},
		"/keys/run": {true, true}, "/w2": {true, true}, "/w/stores/run": {true, true}, "/link/stores/run": {true, true},
	} {
		url := top + path
		for named, allowed := range map[Places]bool{
			{Store: url}: want.write, {Store: "file://" + url}: want.write,
			{Resume: url}: want.read, {Start: url}: want.read, {Data: url}: want.read,
		} {
			for _, limited := range []bool{true, false} {
				_, err := Guard{
					Person: Person{Name: "bo", Limited: limited}, Stores: place.Of(top + "/link/stores"), Open: openFolder,
					List: listFolder, IsCheckpoint: checkpoints.IsDir,
					Private: []string{"", "w", top + "/keys/token", "w/stores/cache"},
				}.Check(t.Context(), named)
				if (err == nil) != (allowed || !limited) || err != nil && !IsRefusal(err) {
					t.Errorf("%+v, limited %v: %v", named, limited, err)
				}
			}
		}
	}
}
