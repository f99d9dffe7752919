package gpucheck

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/ringleader-dev/ringleader/cluster/local"
	"github.com/ringleader-dev/ringleader/examples"
	"github.com/ringleader-dev/ringleader/internal/atomicfile"
)

// describeTorch prints JSON in its last line. An error means that PyTorch is installed, but broken.
const describeTorch = `import importlib.util, json
found = {"companions": [name for name in ("torchvision", "torchaudio") if importlib.util.find_spec(name)]}
print(json.dumps(found), flush=True)
if importlib.util.find_spec("torch"):
    import torch
    found.update(version=torch.__version__, cuda=torch.version.cuda, gpus=torch.cuda.is_available() * torch.cuda.device_count())
    print(json.dumps(found))`

// importLimit bounds the import of PyTorch, which may come from a network disk.
const importLimit = 5 * time.Minute

// checkPrograms checks the PyTorch program of the demo.
func (c *checker) checkPrograms(ctx context.Context) {
	write := sync.OnceValues(func() (jobFile, error) { return c.writeProgram(ctx) })
	run := func(part string, check func(context.Context, jobFile) (string, error)) {
		if !c.includes(part) {
			return
		}
		c.runCheck(ctx, part, func() (string, error) {
			file, err := write()
			if err != nil {
				return "", err
			}
			return check(ctx, file)
		})
	}
	run("program", c.checkPromise)
	run("fused", c.checkFused)
}

// writeProgram writes the program and its job, if the interpreter can train them on a GPU.
func (c *checker) writeProgram(ctx context.Context) (file jobFile, err error) {
	python, err := exec.LookPath(c.Python)
	if err != nil {
		remedy := "name an interpreter with --python, or install Python, and then: " + c.describePlatform().adviseOnTorch("python3", torchBuild{})
		c.report.addLimit(Limit{noPrograms, "there is no interpreter " + c.Python, remedy})
		return file, skipped{fmt.Errorf("needs PyTorch: --python: %w", err)}
	}
	if python, err = filepath.Abs(python); err != nil {
		return file, err
	}
	gpus, err := c.countTorchGPUs(ctx, python)
	if err != nil {
		return file, err
	}
	for _, name := range []string{"chars.py", "chars.yaml"} {
		text, err := examples.Programs.ReadFile("programs/" + name)
		if err != nil {
			return file, err
		}
		if err := atomicfile.WriteFile(filepath.Join(c.dir, name), text, 0o644); err != nil {
			return file, err
		}
	}
	file = jobFile{Path: filepath.Join(c.dir, "chars.yaml"), Workers: countWorkers(max(gpus, c.opener.CountGPUs()))}
	if c.Small {
		return file.with("how.python="+python, "what.steps=9", "what.program.config.width=16", "what.program.config.layers=1"), nil
	}
	return file.with("how.python="+python, "what.steps=30"), nil
}

// countTorchGPUs returns how many GPUs PyTorch sees, and adds its version to the report.
func (c *checker) countTorchGPUs(ctx context.Context, python string) (int, error) {
	ctx, cancel := context.WithTimeout(ctx, importLimit)
	defer cancel()
	cmd := exec.CommandContext(ctx, python, "-c", describeTorch)
	var warnings bytes.Buffer
	cmd.Dir = c.dir
	cmd.Env = c.opener.Environment
	cmd.Stderr = &warnings
	out, err := cmd.Output()
	var torch torchBuild
	if unread := json.Unmarshal(findLastLine(out), &torch); err == nil {
		err = unread
	}
	on := c.describePlatform()
	switch {
	case err != nil:
		err = fmt.Errorf("import PyTorch in %s: %w: %s", python, err, findLastLine(warnings.Bytes()))
		torch.Version = "broken"
	case torch.Version == "":
		err = skipped{fmt.Errorf("needs PyTorch, which %s lacks; --python selects a different interpreter", python)}
	case torch.GPUs == 0 && torch.CUDA == "":
		err = skipped{fmt.Errorf("PyTorch %s was built without CUDA", torch.Version)}
	case torch.GPUs == 0 && on.driver > 0:
		err = skipped{fmt.Errorf("PyTorch %s sees no GPU; it needs a driver for CUDA %d, and this one is for CUDA %d", torch.Version, torch.cudaMajor(), on.driver)}
	case torch.GPUs == 0:
		err = skipped{fmt.Errorf("PyTorch %s sees no GPU; it needs a driver for CUDA %s", torch.Version, torch.CUDA)}
	case on.hasOldGPU() && torch.cudaMajor() >= 13:
		err = fmt.Errorf("PyTorch %s was built for CUDA %s, which needs compute capability 7.5", torch.Version, torch.CUDA)
	}
	if err != nil {
		c.report.addLimit(Limit{noPrograms, err.Error(), on.adviseOnTorch(python, torch)})
		return 0, err
	}
	c.report.Machine = append(c.report.Machine, "PyTorch "+torch.Version)
	return torch.GPUs, nil
}

func findLastLine(text []byte) []byte {
	text = bytes.TrimSpace(text)
	return text[bytes.LastIndexByte(text, '\n')+1:]
}

// checkFused trains the program with PyTorch's operators, and with our kernels in their place.
func (c *checker) checkFused(ctx context.Context, file jobFile) (string, error) {
	spec, err := file.with("how.update=device").load(ctx, c.opener)
	if err != nil {
		return "", err
	}
	var digests []string
	for _, setting := range []string{"RINGLEADER_FUSED_KERNELS=0", "RINGLEADER_FUSED_KERNELS=1"} {
		report, err := c.trainJob(ctx, local.Options{Job: spec, Workers: 1, Environment: []string{setting}})
		if err != nil {
			return "", err
		}
		// A worker that gets a wrong result takes a slower way, and so reaches the right digest.
		if notes := selectNotes(report, "instead of the fused kernels", "its GPU cannot", "GPU and its host differ"); len(notes) > 0 {
			return "", errors.New(strings.Join(notes, "; "))
		}
		digests = append(digests, report.StateDigest)
	}
	if digests[0] != digests[1] {
		return "", fmt.Errorf("the state digest is %s with PyTorch's operators, and %s with the fused kernels", digests[0], digests[1])
	}
	return fmt.Sprintf("state digest %s with and without the fused kernels", digests[0]), nil
}
