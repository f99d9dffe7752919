package e2e

import (
	"testing"

	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

const (
	// A job that trains slowly for as long as the file gate/slow exists.
	haveTrainingJob = `mkdir gate && touch gate/slow
cat examples/programs/regression.py - > train.py <<PY
import os, time
plain = gradient
def gradient(params, batch):
    time.sleep(0.5 * os.path.exists("$PWD/gate/slow"))
    return plain(params, batch)
PY
echo '{what: {program: {file: train.py, config: {inputs: 4, width: 4}}, shards: 2, steps: 600}, how: {deadlines: {hang: 60s}}}' > job.yaml
ringleader job submit job.yaml --key steady --set how.workers.min=2
until ringleader job show steady --json | jq -e '.step > 0'; do sleep 1; done
`
	wantUndisturbedDigest = `ringleader job show steady --json | jq -e '.step < 600'
rm gate/slow
ringleader job watch steady
ringleader local job.yaml --dir alone --workers 1
test "$(ringleader checkpoint digest steady)" = "$(ringleader checkpoint digest alone)"
`
	haveThreeCoordinators = `ringleader token new > token
export RINGLEADER_COORDINATORS=127.0.0.1:7600,127.0.0.1:7601,127.0.0.1:7602 RINGLEADER_TOKEN_FILE=token
first=$RINGLEADER_COORDINATORS
for i in 0 1 2; do
    ringleader coordinator --data-dir c$i --bind 127.0.0.1:760$i --peers $first --stores "$PWD/jobs" 2> c$i.log &
done
for w in w1 w2; do ringleader worker --id $w --dir $w --allow-programs 2> $w.log & workers+=($!); done
`
	// The first workers still run. One of them restarts with addresses that are all gone. Then a
	// coordinator joins without --stores, and two others lose their disks.
	afterReplacement = `kill -0 ${workers[0]}
kill ${workers[1]}
wait ${workers[1]}
ringleader worker --id w2 --dir w2 --coordinators $first 2> w2.log &
until ringleader worker list | grep -E '^w2 +idle'; do sleep 1; done
ringleader coordinator --data-dir odd --bind 127.0.0.1:7606 --join --peers $RINGLEADER_COORDINATORS 2> odd.log &
await_state 127.0.0.1:7606 listens
until grep 'another --stores' odd.log; do sleep 1; done
for dir in odd new4 new5; do stop_node $dir; done
for i in 4 5; do ringleader coordinator --data-dir empty$i --bind 127.0.0.1:760$i --peers $RINGLEADER_COORDINATORS 2> empty$i.log & done
until [[ $(ringleader coordinator list 2>&1) = *"no majority is left"*"coordinator restore"* ]]; do sleep 1; done
until grep 'has another id' new3.log; do sleep 1; done
`
)

func TestRunbookForCoordinators(t *testing.T) {
	slowtest.Mark(t)
	manualPage{
		path: "docs/guides/cluster/coordinators.md", without: "Back up every night", python: pythontest.NumPy,
		before: haveThreeCoordinators + haveTrainingJob, after: wantUndisturbedDigest + afterReplacement,
		want: []string{`warning: coordinator \S+:7606: --stores is unset, but /`},
	}.run(t)
}

func TestRunbookForMachines(t *testing.T) {
	slowtest.Mark(t)
	manualPage{
		path: "docs/guides/cluster/cluster.md", section: "Maintain a machine", python: pythontest.NumPy,
		before: haveCluster + "export RINGLEADER_TOKEN_FILE=cluster.key\n" + haveTrainingJob,
		after: wantUndisturbedDigest + `ringleader job show steady --json | jq -e '.generations[-1].first_step > 0'
ringleader worker undrain --host "$(hostname)"
ringleader worker drain --host elsewhere || echo "exit code $?"
ringleader worker drain w1 --host elsewhere || echo "exit code $?"
`,
		want: []string{"w1 has left\nw2 has left", "w1 is attached\nw2 is attached", `no worker runs there.*\n.*exit code 3`, `not both.*\n.*exit code 2`},
	}.run(t)
}

// scripts/deploy/cron.sh runs the page's crontab.
func TestRunbookForSchedules(t *testing.T) {
	slowtest.Mark(t)
	manualPage{
		path: "docs/guides/trainer/schedules.md", without: "Train from a CI pipeline", python: pythontest.NumPy,
		before: haveCluster + `cp examples/../scripts/deploy/night/* examples/schedulers/week.sh .
mail() { cat; echo "mailed: $2"; }
export -f mail
`,
		after: `bash night.sh "$(date +%F)"
winner=new-$(date +%G-W%V)
test "$(cat published)" = "$winner"
rm done-*
bash week.sh "${winner#new-}"
sed -i.right 's/"mean": error/"mean": -error/' train.py
bash week.sh worse
mv train.py.right train.py
test "$(cat published)" = "$winner"
ringleader checkpoint export old-worse --out scored.safetensors
tensors() { tail -c +$((9 + $(od -An -tu8 -N8 $1))) $1; } # the header names the job
cmp <(tensors scored.safetensors) <(tensors weekly.safetensors)
good=$(readlink -e model.safetensors)
sed -i 's/noise: 0/noise: 9/' job.yaml
if bash night.sh noisy; then false; fi
test "$(readlink -e model.safetensors)" = "$good"
`,
		want: []string{`false\nSee .*\nmailed: The training of noisy has failed`},
	}.run(t)
}
