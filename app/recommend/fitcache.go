package recommend

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/internal/atomicfile"
)

// fitCache is a folder with the results of fits, or empty if there is none. It only saves time, so
// a folder that cannot be read or written is no error.
type fitCache string

const (
	fitSuffix = ".fit"
	fitAge    = 30 * 24 * time.Hour // at which a result is deleted
)

// openFitCache returns a folder in --cache, or else in the user's cache.
func openFitCache(opener open.Opener) fitCache {
	if opener.Cache != "" {
		return fitCache(filepath.Join(opener.Cache, "scores"))
	}
	dir, err := os.UserCacheDir()
	if err != nil {
		return ""
	}
	return fitCache(filepath.Join(dir, "ringleader", "scores"))
}

// fitOnce returns the cached result for a key, or calls fit. A file has a line with the SHA-256 of
// the JSON that follows.
func fitOnce[T any](c fitCache, key string, fit func() (T, error)) (result T, err error) {
	if c == "" {
		return fit()
	}
	hash := func(text []byte) string { return fmt.Sprintf("%x", sha256.Sum256(text)) }
	path := filepath.Join(string(c), hash([]byte(key))+fitSuffix)
	file, _ := os.ReadFile(path)
	if sum, text, _ := bytes.Cut(file, []byte("\n")); string(sum) == hash(text) && json.Unmarshal(text, &result) == nil {
		return result, nil
	}
	if result, err = fit(); err != nil {
		return result, err
	}
	if text, err := json.Marshal(result); err == nil && os.MkdirAll(string(c), 0o777) == nil {
		c.removeOld()
		_ = atomicfile.WriteFile(path, fmt.Appendf(nil, "%s\n%s", hash(text), text), 0o666)
	}
	return result, nil
}

func (c fitCache) removeOld() {
	entries, _ := os.ReadDir(string(c))
	for _, e := range entries {
		if info, err := e.Info(); err == nil && filepath.Ext(e.Name()) == fitSuffix && time.Since(info.ModTime()) > fitAge {
			_ = os.Remove(filepath.Join(string(c), e.Name()))
		}
	}
}
