package removal

import (
	"path"
	"regexp"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore/outputs"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore/written"
	"github.com/ringleader-dev/ringleader/job/project"
)

var (
	logName    = regexp.MustCompile(`^logs/[^/]+\.jsonl$`)
	sharedName = regexp.MustCompile(`^(` + checkpoints.SharedFolder + `/[0-9a-f]{32}\.safetensors|` +
		checkpoints.PartsFolder + `/[0-9a-f]{16}(\.json\.gz|-\d+\.size)|` +
		checkpoints.WrittenPrefix + `[a-z2-7]{26}\.json|` +
		checkpoints.PartsFolder + `/files-\d+\.json|` + regexp.QuoteMeta(outputs.RunsName) + `|` +
		checkpoints.PlainFolder + `/[0-9a-f]{16}\.txt|` +
		checkpoints.TermsFolder + `/[0-9a-f]{16}\.json|` + project.CopyFolder + `/[0-9a-f]{64}\.zip)$`)
)

// IsOwnName reports whether Ringleader writes files of this name.
func IsOwnName(name string) bool {
	dir := path.Dir(name)
	return dir == outputs.Dir || dir == path.Base(dir) && checkpoints.IsFile(name) ||
		written.IsCurve(name) || written.IsList(name) || logName.MatchString(name) || sharedName.MatchString(name)
}

// IsManifest reports whether a file is the manifest of one of the store's own checkpoints.
func IsManifest(name string) bool {
	return path.Base(name) == checkpoints.ManifestName && IsOwnName(name) && checkpoints.IsFile(name)
}

// rankRemoval orders the files of a removal. The manifests go first, so that no reader finds half a
// checkpoint. The files by which the others are known go last, so that the next leader decides as
// this one has.
func rankRemoval(f checkpoints.Info) int {
	switch {
	case IsManifest(f.Name):
		return 0
	case logName.MatchString(f.Name):
		return 2
	case written.IsCurve(f.Name):
		return 3
	case written.IsList(f.Name):
		return 4
	}
	return 1
}
