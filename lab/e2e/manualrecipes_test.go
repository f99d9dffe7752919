package e2e

import (
	"testing"

	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
	"github.com/ringleader-dev/ringleader/lab/e2e/internal/sample"
)

const (
	// A program whose best step is 20, and whose labels change with the file "night".
	haveNightly = `echo 0 > night
sed "s|x, y = batch|&; y = y + int(open('$PWD/night').read())|" examples/programs/regression.py > train.py
printf '\ndef evaluate(params, config, step):\n    return {"val_loss": 1.0 + abs(step - 20)}\n' >> train.py
echo 'what: {program: {file: train.py, config: {inputs: 4, width: 4}}, shards: 1, steps: 30}
how: {evaluate: {every: 10}, checkpoint: {every: 10, keep_best: 1, best: {min: val_loss}}}' > job.yaml
STORE=$STORES/nightly
train() { ringleader job submit job.yaml --set how.store=$STORE --wait --key "$@"; }
fails() { if "$@"; then return 1; fi; }
`
	beAdministrator = "export RINGLEADER_TOKEN_FILE=$PWD/cluster.key\n"
	// Bo asks the coordinators, because his commands could read the store itself on this machine.
	boGets = `bo_gets() { test "$(curl -s -o /dev/null -w '%{http_code}' -H "Authorization: Bearer $(cat bo.token)" $URL/v1/jobs/$2/weights)" = $1; }
`
)

// recipes are the sections that TestManual runs both on a folder and on S3. Each has a cluster.
var recipes = []manualPage{
	{
		path: "docs/guides/cluster/stores.md", section: "Free space in a store",
		before: `for n in 1 2 3 4 5; do echo $n > night; train night-$n; done
ringleader job submit job.yaml --key waits --start-from night-2 --set how.where.rack=none
best=$(ringleader checkpoint digest $STORE/step-best)
`,
		after: `test "$(ringleader checkpoint digest $STORE/step-best)" = "$best"
for n in 1 2 4 5; do ringleader checkpoint verify night-$n/step-best; done
fails ringleader checkpoint verify night-3
ringleader job show night-3 | grep 'its checkpoints are gone'
(umask 077; ringleader token issue --role submitter --name bo --token-file cluster.key > bo.token)
fails ringleader checkpoint prune $STORE --keep-runs 1 --yes --token-file bo.token
fails ringleader checkpoint prune $STORE --keep-runs 1 --yes --token-file missing
ringleader checkpoint verify night-4
ringleader checkpoint prune $STORE --keep-runs 1 --yes --token-file missing --without-cluster
fails ringleader checkpoint verify night-4
`,
		want: []string{`stays: job-\w+ is kept`, `(?m)^2 .*stays: .* from its run`, `belongs to "ada"`, `pass --without-cluster`},
	},
	{
		path: "docs/guides/cluster/stores.md", section: "Move the stores",
		before: `OLD=$PWD/old NEW=$PWD/new STORE=$PWD/old/nightly
train night-1
digest=$(ringleader checkpoint digest night-1)
` + beAdministrator + `cp -a old new
rm new/nightly/step-*/model-*
fails ringleader coordinator move-stores old new --yes
mv old away
fails ringleader coordinator move-stores old new --yes
mv away old
cp -a old/. new
`,
		after: `rm -r old
test "$(ringleader checkpoint digest night-1)" = "$digest"
ringleader coordinator move-stores old new --yes
`,
		want: []string{`is missing or incomplete`, `new/nightly +to move`, `new/nightly +moved`, `No job has files below`},
	},
	{
		path: "docs/guides/cluster/owners.md", section: "Hand over the jobs of someone who leaves",
		before: `echo a-long-password | ringleader secret set PASSWORD
ringleader job submit job.yaml --key ranker --set 'how.secrets=[PASSWORD]' --wait
for n in 1 2; do echo $n > night; train night-$n; done
` + beAdministrator,
		after: boGets + `bo_gets 200 ranker
fails ringleader job submit job.yaml --set 'how.secrets=[PASSWORD]' --start-from ranker --token-file bo.token
ringleader job set ranker how.queue=
bo_gets 403 ranker
ringleader job set night-2 how.queue=ads
bo_gets 403 night-1
bo_gets 403 night-2
ringleader job set night-1 how.queue=ads
bo_gets 200 night-1
bo_gets 200 night-2
ringleader job set night-1 how.queue=
bo_gets 403 night-1
`,
		want: []string{`the move shares nothing, because its store also holds job-`, `no job of its store is shared any more`},
	},
	{
		path: "docs/guides/cluster/coordinators.md", section: "Back up every night",
		before: "train night-1\n" + beAdministrator,
		after: `ringleader checkpoint verify night-1
fails ringleader coordinator backup $STORES/cluster.backup
ringleader coordinator backup $STORES/cluster.backup --waive exposed-backup
case $latest in s3:*) AWS_SECRET_ACCESS_KEY=a-wrong-key fails ringleader coordinator backup $latest ;; esac
ringleader coordinator restore $latest --data-dir again
`,
		want: []string{`ringleader-\d{4}-\d\d-\d\dT\d{6}Z\.backup`, `(?s)job list.*succeeded`, `the backup would lie below --stores`},
	},
	{
		path: "docs/guides/trainer/schedules.md", section: "Train from a CI pipeline", before: "PIPELINE_ID=7\n",
		after: `api "$URL/v1/jobs/$key/weights?step=20" | cmp - model.safetensors
api -H "Idempotency-Key: $key" -F job=@ci.yaml -F program=@train.py "$URL/v1/jobs" | grep succeeded
fails api -F job=@ci.yaml -F program=@/dev/null "$URL/v1/jobs"
`,
		want: []string{`is empty or is not UTF-8`},
	},
}

func (page manualPage) runOnEachStore(t *testing.T) {
	runWith := func(t *testing.T, places string) {
		p := page
		p.python = pythontest.NumPy
		p.before = places + haveCluster + haveNightly + page.before
		p.run(t)
	}
	for _, store := range sample.Slice(t, 1, []string{"folder", "S3"}) {
		t.Run(store, func(t *testing.T) {
			if store == "folder" {
				runWith(t, "mkdir backups; STORES=$PWD/jobs BACKUPS=$PWD/backups\n")
				return
			}
			startBucket(t)
			runWith(t, "STORES=s3://bucket/jobs BACKUPS=s3://bucket/backups\n")
		})
	}
}
