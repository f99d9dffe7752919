package chaos

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
)

// Sent has the bytes of payloads that workers have sent, which shows the paths that the faults have
// met. A worker that is killed reports nothing of its last generation.
type Sent struct {
	Gang    int64 `json:"gang"`    // in the ring of all members
	Machine int64 `json:"machine"` // within the machines of a gang with two levels
	Cross   int64 `json:"cross"`   // across these machines
	Spread  int64 `json:"spread"`  // of all three: in pieces on several TCP flows
	// OnePass has the bytes that members have instead read from each other's memory.
	OnePass int64 `json:"one_pass"`
}

// sentRecord matches what a worker logs for each of its rings at the end of a generation.
var sentRecord = regexp.MustCompile(`msg=sent .* ring=(gang|machine|cross) .* bytes=(\d+) .* spread=(\d+)`)

var onePassRecord = regexp.MustCompile(`msg="summed in one pass" .* bytes=(\d+)`)

// addLogs adds the records of all logs in a folder.
func (s *Sent) addLogs(folder string) error {
	files, _ := filepath.Glob(filepath.Join(folder, "worker-*")) // fails only for a wrong pattern
	rings := map[string]*int64{"gang": &s.Gang, "machine": &s.Machine, "cross": &s.Cross}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			return err
		}
		for _, record := range sentRecord.FindAllStringSubmatch(string(text), -1) {
			bytes, _ := strconv.ParseInt(record[2], 10, 64) // digits
			spread, _ := strconv.ParseInt(record[3], 10, 64)
			*rings[record[1]] += bytes
			s.Spread += spread
		}
		for _, record := range onePassRecord.FindAllStringSubmatch(string(text), -1) {
			bytes, _ := strconv.ParseInt(record[1], 10, 64)
			s.OnePass += bytes
		}
	}
	return nil
}

func (s Sent) String() string {
	return fmt.Sprintf("MB sent: %d in one ring, %d within machines, %d across machines; %d on several flows; %d added in one pass",
		s.Gang/1e6, s.Machine/1e6, s.Cross/1e6, s.Spread/1e6, s.OnePass/1e6)
}
