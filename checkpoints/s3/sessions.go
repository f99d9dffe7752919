package s3

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"os"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	awsconfig "github.com/aws/aws-sdk-go-v2/config"
)

// A worker opens its store for each use. So sessions belong to the process: a source of credentials
// is asked once in the life of a session, and its outage does not stop a job that has a valid one.

// sharedSessions has a lease by the result of identifySource.
var sharedSessions sync.Map

// lease is a session and the time for its renewal.
type lease struct {
	session aws.Credentials
	renewAt time.Time
}

// identifySource returns a hash of all that decides which session AWS's package gets. An edit of
// the shared files gives another one, so it has its effect at once.
func (c Config) identifySource() (source [sha256.Size]byte) {
	h := sha256.New()
	fmt.Fprintf(h, "%#v %q", c.profile, c.Region)
	variables, _ := awsconfig.NewEnvConfig() // chooseProvider reports an error
	_ = json.NewEncoder(h).Encode(variables)
	for _, name := range []string{c.profile.configFile, c.profile.credentialsFile} {
		text, _ := os.ReadFile(name) // AWS's package reports a file that it needs
		fmt.Fprintf(h, " %q", text)
	}
	h.Sum(source[:0])
	return source
}
