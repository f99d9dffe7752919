package releases

import (
	"fmt"
	"os"
	"path/filepath"
)

// torchJobs has the program and the optimizer of each job that needs PyTorch or JAX.
var torchJobs = map[string]struct{ program, optimizer string }{
	"columns":      {"columns.py, sparse: true, stream: true, columns: true, shuffle_block: 8", "{name: program}"},
	"lightning":    {"lightning_module.py", "{name: program}"},
	"transformers": {"transformers_trainer.py", "{name: program}"},

	"normalized": {"normalized.py", "{}"},
	"scheduled":  {"scheduled.py", "{name: program}"},
	"tree":       {"tree.py", "{name: program}"},
	"dense":      {"dense.py, waive: [unused-optimizer]", "{lr: 0.02}"},
	"own":        {"dense.py", "{name: program}"},
	"sparse":     {"sparse.py, sparse: true", "{name: program}"},
	"joint":      {"joint.py, sparse: true", "{name: program}"},
	"stream":     {"stream.py, stream: true, shuffle_block: 8", "{name: sgd, lr: 0.1, momentum: 0.9}"},
}

// planeJobs has the optimizer and the order of examples of each job that trains plane.py.
var planeJobs = map[string]struct{ optimizer, shuffle string }{
	"adamw": {`{lr: 0.05}`, "shard"},
	"sgd":   {`{name: sgd, lr: 0.2, momentum: 0.8, nesterov: true, schedule: linear, groups: [{params: "h*", lr: 0.1, weight_decay: 0.01}]}`, "shard"},
	"lion":  {`{name: lion, lr: 0.03, schedule: constant, clip: 0}`, "all"},
}

const jobFile = `what: {program: %s, optimizer: %s, shards: 2, examples_per_shard: 3, steps: 30}
how: {checkpoint: {every: 10}, deadlines: {hang: 1m, assemble: 2m}}
`

func describeTorchJob(name string) string {
	return fmt.Sprintf(jobFile, "{file: "+here+"/"+torchJobs[name].program+"}", torchJobs[name].optimizer)
}

func describePlaneJob(name string) string {
	program := fmt.Sprintf("{file: %s/plane.py, config: {points: 35}, shuffle: %s}", here, planeJobs[name].shuffle)
	return fmt.Sprintf(jobFile, program, planeJobs[name].optimizer)
}

// validatedJob stops at validatedEnd, four validations after its best one.
const (
	validatedJob = `what:
  program: {file: ` + here + `/validated.py, config: {points: 35}}
  optimizer: {lr: 0.05}
  shards: 2
  examples_per_shard: 3
  steps: 60
  validate: {every: 4}
  stop: {min: miss, patience: 4}
how: {deadlines: {hang: 1m, assemble: 2m}}
`
	validatedBest, validatedEnd = 8, 24
)

// copyPrograms copies the programs of testdata to the site.
func (s *site) copyPrograms() {
	s.Helper()
	noError(s.T, os.CopyFS(filepath.Join(s.dir, "site-packages"), os.DirFS("testdata/site-packages")))
	files, err := filepath.Glob("testdata/*.py")
	noError(s.T, err)
	for _, file := range files {
		source, err := os.ReadFile(file)
		noError(s.T, err)
		s.writeFile(filepath.Base(file), string(source))
	}
}
