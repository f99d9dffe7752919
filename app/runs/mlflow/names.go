package mlflow

import (
	"crypto/sha256"
	"fmt"
	"path"
	"regexp"
	"strings"
)

// maxName is the length of a name in MLflow, less the room for a suffix.
const maxName = 250 - 9

// forbidden matches what names in MLflow must not have.
var forbidden = regexp.MustCompile(`[^\w\-. /]`)

// cleanName returns a name that MLflow takes. Its file store makes a path of a name, so it refuses
// those that are no clean relative paths.
func cleanName(name string) string {
	name = forbidden.ReplaceAllString(name, "_")
	name = name[:min(len(name), maxName)]
	if path.Clean(name) != name || name == "." || strings.HasPrefix(name, "..") || strings.HasPrefix(name, "/") {
		return "_" + strings.NewReplacer("/", "_", ".", "_").Replace(name[:min(len(name), maxName-1)])
	}
	return name
}

func cleanCurveName(name string) string { return cleanName(strings.ReplaceAll(name, "@", "_at_")) }

// distinctNames returns a different name in MLflow for each of the names. If clean gives several
// the same name, those that it has changed end with 8 hex digits of their own SHA-256.
func distinctNames(names []string, clean func(string) string) map[string]string {
	renamed, users := map[string]string{}, map[string]int{}
	for _, name := range names {
		renamed[name] = clean(name)
		users[renamed[name]]++
	}
	for name, cleaned := range renamed {
		if users[cleaned] > 1 && cleaned != name {
			sum := sha256.Sum256([]byte(name))
			renamed[name] = fmt.Sprintf("%s_%x", cleaned, sum[:4])
		}
	}
	return renamed
}
