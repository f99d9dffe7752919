//go:build lean

package examples

import "embed"

// CompleteJourney is empty, because this build cannot import it.
var CompleteJourney embed.FS
