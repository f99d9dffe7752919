package releases

import (
	"encoding/json"
	"fmt"
	"strings"
)

// portableJob has the same digests in every numerics class, and may continue in any.
const portableJob = `what:
  program: {file: ` + here + `/portable.py, host: portable, config: {points: 35}}
  shards: 2
  examples_per_shard: 3
  steps: 26
  mixed: allow
how: {evaluate: {every: 13}, checkpoint: {every: 13, keep: 1}, deadlines: {hang: 1m, assemble: 2m}}
`

// reportedArithmetic follows plane.py. It writes down the variables that select the instructions
// of numerical libraries, on which the weights of most programs depend.
const reportedArithmetic = `
def evaluate(params, config, outputs, step):
    names = "OPENBLAS_CORETYPE ATEN_CPU_CAPABILITY MKL_ENABLE_INSTRUCTIONS MKL_CBWR ONEDNN_MAX_CPU_ISA"
    (outputs / f"arithmetic-{step}.txt").write_text(repr([os.environ.get(name) for name in names.split()]))
    return {"height": float(params["height"][0])}
`

const (
	trainPortable   = "local portable.yaml --lanes 1 --set how.store=" + here + "/portable-store --dir " + here + "/"
	trainWithISA    = "local isa.yaml --lanes 1 --dir " + here + "/isa"
	explainPortable = "runs explain portable-whole --allow-programs --step 7 --json --save "
)

// recordPortableRuns leaves a store with a whole run and half of a second one, which has replaced
// one of the two outputs. It also leaves half a run with what.isa, and a state from `runs explain`.
func (s *site) recordPortableRuns() {
	s.writeFile("portable.py", s.readFile("plane.py")+reportedArithmetic)
	s.writeFile("portable.yaml", portableJob)
	s.writeFile("isa.yaml", strings.NewReplacer(" host: portable,", "", "mixed:", "isa: avx2\n  mixed:").Replace(portableJob))
	s.runCommand(trainPortable + "portable-whole")
	s.runCommand(trainPortable+"portable-half --from-scratch --stop-at", fmt.Sprint(halfway))
	s.runCommand(trainWithISA, "--stop-at", fmt.Sprint(halfway))
	s.runCommand(explainPortable + "explained")
}

// continuePortableRuns is the sequel of recordPortableRuns.
func (s *site) continuePortableRuns() []string {
	s.runCommand("checkpoint verify --all portable-store")
	return []string{
		s.findForeignOutputs("portable-whole"),
		s.findForeignOutputs("portable-half"),
		s.runCommand("checkpoint digest portable-store/step-26"),
		s.selectValues(s.runCommand(explainPortable+"explained-again"), `^\.(step|verified|recorded_loss)$`),
		s.runCommand("checkpoint digest explained-again"),

		s.observeTraining(trainPortable + "portable-half --workers 2 --ring-transport grpc"),
		s.readFile("portable-store/outputs/arithmetic-26.txt"),
		s.findForeignOutputs("portable-half"),

		s.observeTraining(trainWithISA),
		s.readFile("isa/store/outputs/arithmetic-26.txt"),

		s.observeTraining("local --lanes 1 --allow-programs --resume explained --fork --dir explained-fork"),
	}
}

// observeTraining returns the step at which a local run starts, and its final digest.
func (s *site) observeTraining(line string) string {
	s.Helper()
	return s.selectValues(s.runCommand(line, "--json=-"), `^\.(generations\[0\]\.first_step|state_digest)$`)
}

// findForeignOutputs returns the outputs of which `job outputs` warns that another run wrote them.
func (s *site) findForeignOutputs(run string) string {
	s.Helper()
	var outputs []struct{ Name, Warning string }
	noError(s.T, json.Unmarshal([]byte(s.runCommand("job outputs --json", run)), &outputs))
	found := run + " is warned of:"
	for _, output := range outputs {
		if output.Warning != "" {
			found += " " + output.Name
		}
	}
	return found
}
