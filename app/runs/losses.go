package runs

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/curves"
)

// lossFile is the file in the directory of a run that has the loss of each step.
const lossFile = "loss.csv"

// Headers of the file. A run that an earlier version began keeps its columns.
const (
	lossHeader = "step,loss,users,learning_rate,gradient_norm,users_per_s\n"
	oldHeader  = "step,loss,users\n"
)

// LossLog writes the loss of each step to a file. A killed run leaves the losses of its steps. A
// resumed run appends to the file, and the last line of a step counts.
type LossLog struct {
	file *os.File
	old  bool  // the file has an oldHeader
	err  error // first failure; training continues
}

// OpenLossLog opens the log in the directory of a run.
func OpenLossLog(dir string) (*LossLog, error) {
	path := filepath.Join(dir, lossFile)
	before, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("read losses: %w", err)
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o666)
	if err != nil {
		return nil, fmt.Errorf("write losses: %w", err)
	}
	l := &LossLog{file: f, old: bytes.HasPrefix(before, []byte(oldHeader))}
	switch {
	case len(before) == 0:
		l.writeText(lossHeader)
	case !bytes.HasSuffix(before, []byte("\n")):
		l.writeText("\n") // completes the line that a killed run began
	}
	return l, nil
}

func (l *LossLog) writeText(line string) {
	if l.err == nil {
		_, l.err = l.file.WriteString(line)
	}
}

// LossRow is a completed step. Figures that are 0 are unknown, and leave their column empty.
type LossRow struct {
	Step         ringleader.Step
	Loss         float64
	Uncounted    bool  // the step has no loss
	Users        int64 // in the step
	LearningRate float64
	GradientNorm float64
	UsersPerS    float64
}

// AddRow writes a completed step.
func (l *LossLog) AddRow(r LossRow) {
	loss := strconv.FormatFloat(r.Loss, 'g', -1, 64)
	if r.Uncounted {
		loss = ""
	}
	line := strconv.FormatInt(int64(r.Step), 10) + "," + loss + "," + strconv.FormatInt(r.Users, 10)
	if !l.old {
		for _, figure := range []float64{r.LearningRate, r.GradientNorm, r.UsersPerS} {
			line += ","
			if figure != 0 {
				line += strconv.FormatFloat(figure, 'g', 7, 64)
			}
		}
	}
	l.writeText(line + "\n")
}

// Name returns the path of the file.
func (l *LossLog) Name() string { return l.file.Name() }

// Close returns the first failure since OpenLossLog.
func (l *LossLog) Close() error {
	if err := errors.Join(l.err, l.file.Close()); err != nil {
		return fmt.Errorf("write losses: %w", err)
	}
	return nil
}

// ReadLosses returns the losses of a run up to a step. runURL names the directory of the run, the
// store in the directory, or a checkpoint in that store. Other places have no losses.
func ReadLosses(runURL string, last ringleader.Step) ([]curves.StepLoss, error) {
	if !open.IsLocal(runURL) {
		return nil, nil
	}
	dir, err := open.LocalPath(runURL)
	if err != nil {
		return nil, err
	}
	if checkpoints.IsDir(filepath.Base(dir)) {
		dir = filepath.Dir(dir)
	}
	if filepath.Base(dir) == open.RunStore {
		dir = filepath.Dir(dir)
	}
	f, err := os.Open(filepath.Join(dir, lossFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read losses: %w", err)
	}
	defer f.Close()
	return parseLosses(f, last)
}

// parseLosses skips lines that are not steps: the header, and a line that a killed run began.
func parseLosses(r io.Reader, last ringleader.Step) ([]curves.StepLoss, error) {
	var losses []curves.StepLoss
	lines := bufio.NewScanner(r)
	for lines.Scan() {
		field := strings.Split(lines.Text(), ",")
		if len(field) != strings.Count(oldHeader, ",")+1 && len(field) != strings.Count(lossHeader, ",")+1 {
			continue
		}
		step, stepErr := strconv.ParseInt(field[0], 10, 64)
		loss, lossErr := strconv.ParseFloat(field[1], 64)
		if stepErr != nil || lossErr != nil || step < 1 || ringleader.Step(step) > last {
			continue
		}
		row := curves.StepLoss{Step: ringleader.Step(step), Loss: loss}
		at, madeAgain := slices.BinarySearchFunc(losses, row, func(a, b curves.StepLoss) int { return cmp.Compare(a.Step, b.Step) })
		if madeAgain {
			losses[at] = row
		} else {
			losses = slices.Insert(losses, at, row)
		}
	}
	return losses, lines.Err()
}
