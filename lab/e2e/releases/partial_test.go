package releases

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

const partialJob = `what: {program: {file: noise.py}, shards: 4, examples_per_shard: 2, steps: 100000}
how: {store: "s3://bucket/run", checkpoint: {every: 5}, workers: {max: 4}, deadlines: {hang: 4s, assemble: 2m, store: 3s}}
`

// The kernel drops the packets that match a blackhole rule. The second machine's worker listens on
// port 7701, and connections are dialled from the ports 32768 to 60999.
var realFaults = []struct {
	name, shown string
	begin, end  [2]string // shell commands, by machine
}{
	{
		name: "small packets only", shown: "path from .* small packets pass",
		begin: [2]string{"ip link set port mtu 4000 && ip route add 10.7.0.2 dev port advmss 8960"}, end: [2]string{"ip link set port mtu 9000"},
	},
	{
		name: "one direction only", shown: "path from .* the other direction works",
		begin: [2]string{1: "ip rule add sport 7701 blackhole"}, end: [2]string{1: "ip rule del sport 7701 blackhole"},
	},
	{
		name: "forgotten connections", shown: "with paths to",
		begin: [2]string{
			"echo 20000 30000 >/proc/sys/net/ipv4/ip_local_port_range && ip rule add to 10.7.0.2 dport 32768-60999 blackhole",
			"echo 20000 30000 >/proc/sys/net/ipv4/ip_local_port_range && ip rule add to 10.7.0.1 dport 32768-60999 blackhole",
		},
	},
	{
		name: "no leader", shown: "coordinators",
		begin: [2]string{"ip rule add to 10.7.0.2 sport 7600 blackhole"}, end: [2]string{"ip rule del to 10.7.0.2 sport 7600 blackhole"},
	},
	{
		name: "no store", shown: "store",
		begin: [2]string{"ip rule add to 10.7.0.2 sport 9000 blackhole"}, end: [2]string{"ip rule del to 10.7.0.2 sport 9000 blackhole"},
	},
}

// TestPartialFaultsOnMachines has each kind of fault of fates.TestPartialFaults once, in the
// kernel's network. Then a worker of the last release joins. The bits are those of the release on
// one worker.
func TestPartialFaultsOnMachines(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	old, today := shareFolder(t)
	machines := addMachines(t)
	configure := func(commands [2]string) {
		for i, command := range commands {
			if out, err := exec.Command("ip", "netns", "exec", machines[i], "sh", "-c", command).CombinedOutput(); err != nil {
				t.Fatalf("%s: %v\n%s", command, err, out)
			}
		}
	}
	const realPackets = "ip link set port mtu 9000 gso_max_segs 1"
	configure([2]string{realPackets, realPackets})
	old.writeFile("noise.py", noise)
	old.writeFile("job.yaml", partialJob)
	old.writeFile("token", old.runCommand("token new"))
	keys := startMinIO(today.moveTo(machines[0]))
	old.environment, today.environment = slices.Concat(old.environment, keys), slices.Concat(today.environment, keys)
	head := today.moveTo(machines[0])
	head.startDaemon("coordinator --data-dir coordinator --bind 10.7.0.1:7600")
	head.startWorker("--id a0 --dir a0 --bind 10.7.0.1:7701", "CI_PAUSE=0.2")
	today.moveTo(machines[1]).startWorker("--id b0 --dir b0 --bind 10.7.0.2:7701", "CI_PAUSE=0.2")
	head.runCommand("job submit job.yaml --key gang")
	job := &watchedJob{head: head}
	for _, f := range realFaults {
		job.awaitSteps("a0 b0", "")
		seen, step, shown := len(job.Events), job.Step, regexp.MustCompile(f.shown)
		configure(f.begin)
		job.await(f.name+" is named, and the job trains and stores", func() bool {
			return slices.ContainsFunc(job.Events[seen:], func(e struct{ Text string }) bool {
				return strings.Contains(e.Text, machines[1]) && shown.MatchString(e.Text)
			}) && slices.ContainsFunc(job.Checkpoints, func(c struct{ Step int }) bool { return c.Step > step+3 })
		})
		configure(f.end)
	}
	old.moveTo(machines[1]).startWorker("--id b1 --dir b1", "CI_PAUSE=0.2")
	job.awaitSteps("a0 b0 b1", "")
	head.startWorker("--id a1 --dir a1", "CI_PAUSE=0.2")
	job.awaitSteps("a0 a1 b0 b1", "in two levels")
	head.runCommand("job pause gang")
	job.await("the job is paused", func() bool { return job.State == "paused" })
	t.Log(head.runCommand("job show gang"))

	old.writeFile("job.yaml", noiseJob)
	old.runCommand("local job.yaml --dir alone --workers 1 --stop-at", strconv.Itoa(job.Step))
	head.checkDigest(job.Spec.How.Store, old.runCommand("checkpoint digest alone"))
}

// startMinIO starts a server with one bucket on the first machine, and returns the environment of
// its clients, which try again until it answers.
func startMinIO(s *site) []string {
	path, err := exec.Command("../../../scripts/minio.sh").Output()
	noError(s.T, err)
	noError(s.T, os.MkdirAll(filepath.Join(s.dir, "objects", "bucket"), 0o700))
	s.binary = strings.TrimSpace(string(path))
	s.startDaemon("server objects --address 10.7.0.1:9000 --certs-dir certs",
		"MINIO_ROOT_USER=tester", "MINIO_ROOT_PASSWORD=only-for-tests", "MINIO_UPDATE=off", "MINIO_BROWSER=off")
	return []string{"AWS_ENDPOINT_URL=http://10.7.0.1:9000", "AWS_ACCESS_KEY_ID=tester", "AWS_SECRET_ACCESS_KEY=only-for-tests"}
}
