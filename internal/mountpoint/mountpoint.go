// Package mountpoint finds files that are mounted on their own, as by "docker run -v FILE:FILE" or
// by a ConfigMap with subPath. Such a mount keeps the old file when a rename replaces it.
package mountpoint

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
)

// escapes are those of /proc/self/mountinfo.
var escapes = strings.NewReplacer(" ", `\040`, "\t", `\011`, "\n", `\012`, `\`, `\134`)

// WarnIfMounted warns if a file whose changes a server follows is a mount point.
func WarnIfMounted(log *slog.Logger, file string) {
	if isMounted(file) {
		log.Warn("the file is mounted on its own, so this server will not notice if it is replaced; mount its folder instead", "file", file)
	}
}

func isMounted(file string) bool {
	absolute, err := filepath.Abs(file)
	if err != nil {
		return false
	}
	resolved, err := filepath.EvalSymlinks(absolute)
	if err != nil {
		return false
	}
	mounts, _ := os.ReadFile("/proc/self/mountinfo") // without it, there is no warning
	for line := range strings.Lines(string(mounts)) {
		if fields := strings.Split(line, " "); len(fields) > 4 && fields[4] == escapes.Replace(resolved) {
			return true
		}
	}
	return false
}
