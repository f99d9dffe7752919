// Package release decides what a peer of another release understands.
//
// One number, the Level, describes a peer. A worker sends its level when it registers, and a
// coordinator reports the version of the log that belongs to its level. Code that needs something
// of a peer compares that number with the level of the feature, or with the Need of a job.
// Processes mix one release back, so each release raises Oldest and drops the checks up to it.
//
// The members of a gang agree on their rules without a coordinator: see gangRevision in package
// worker.
package release

import "fmt"

// Level orders the releases. The log stores levels, so their numbers never change.
type Level int32

// Unknown is the level of a worker that has not attached to this leader. It may be of any release.
const Unknown Level = 0

// The releases whose processes may share a cluster with this build.
const (
	V014 Level = 14
	V015 Level = 15

	// Oldest is the level of the last release.
	Oldest = V014
	// Own is the level of this build.
	Own = V015
)

// logVersions has the newest version of the log that each release reads. A coordinator ignores the
// entries of later versions, so its state would differ from the leader's for ever.
var logVersions = map[Level]int32{V014: 13, V015: 14}

// String returns the version of the release, such as "0.14".
func (l Level) String() string { return fmt.Sprintf("0.%d", l) }

// LogVersion returns the newest version of the log that the release reads. l is at most Own.
func (l Level) LogVersion() int32 { return logVersions[l] }

// Lacks reports whether a peer is known to be too old for a feature.
func (l Level) Lacks(feature Level) bool { return l != Unknown && l < feature }
