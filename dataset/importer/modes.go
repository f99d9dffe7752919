package importer

import (
	"fmt"
	"strings"

	"github.com/ringleader-dev/ringleader/internal/filemodes"
)

// chooseModes keeps those out of an import who cannot read one of its logs. The files of items and
// vectors say nothing about users, and do not count. Call it before the logs on S3 are copied.
func (o *Options) chooseModes() filemodes.Modes {
	var paths []string
	for _, log := range append([]string{o.Requests}, o.Sources...) {
		if log == "" || isQuery(log) {
			continue
		}
		log = strings.TrimPrefix(log, "file://")
		files, _ := findFilesOf(log) // the import reports a missing log, and one on S3 has no modes
		paths = append(append(paths, log), files...)
	}
	return filemodes.Of(paths...).ForAnyGroup()
}

// reportModes tells the user who cannot read a new import. The line is not stored, since a copy of
// the data set may have other modes.
func (o *Options) reportModes(modes filemodes.Modes) {
	if excluded := modes.NameExcluded(); excluded != "" && o.CopiedTo == "" {
		o.Log(fmt.Sprintf("access: none for %s, who cannot read the logs either; if workers or servers run as other users, open %s to them with chmod -R", excluded, o.Out))
	}
}
