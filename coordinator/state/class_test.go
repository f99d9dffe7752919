package state

import (
	"testing"

	"github.com/ringleader-dev/ringleader/proto/logpb"
)

var gpuClasses = map[string]string{"old": "cuda/sm_90/aa/cublaslt-12", "new": "cuda/sm_90/bb", "ampere": "cuda/sm_80/bb"}

// gpuGang is a generation of the job j in the class of its first worker.
func gpuGang(number uint64, workers ...string) *logpb.Command {
	c := generationCommand("j", number, 0, workers...)
	c.GetGenerationCreated().Generation.NumericsClass = gpuClasses[workers[0]]
	return c
}

// beginOnOldGPU returns a state whose job j has begun on the worker old.
func beginOnOldGPU(t *testing.T, isProgram bool) *checkedState {
	d := newDemand()
	d.Program, d.MinWorkers = isProgram, 1
	m := newCheckedState(t, submitCommand("j", "", d))
	for id, class := range gpuClasses {
		c := registerCommand(id)
		c.GetWorkerRegistered().Worker.NumericsClass = class
		m.mustApply(c)
	}
	m.mustApply(gpuGang(1, "old"))
	return m
}

func agreeCommand() *logpb.Command {
	return &logpb.Command{Command: &logpb.Command_VersionAgreed{VersionAgreed: &logpb.VersionAgreed{LogVersion: ClassesVersion}}}
}

// TestProgramIgnoresKernels: an entry that version 0.7 refuses is refused until all coordinators
// know the new rule, which a snapshot keeps.
func TestProgramIgnoresKernels(t *testing.T) {
	m := beginOnOldGPU(t, true)
	m.mustRefuse(gpuGang(2, "new"), ErrInvalid)
	m.mustRefuse(gpuGang(2, "old", "new"), ErrInvalid)
	m.mustApply(agreeCommand())
	m.State = writeAndReadSnapshot(t, m.State)
	m.mustApply(gpuGang(2, "old", "new"))
	m.mustApply(gpuGang(3, "new"))
	m.mustRefuse(gpuGang(4, "ampere"), ErrInvalid)
}

func TestMoveNeedsAResume(t *testing.T) {
	moveTo := func(worker string) *logpb.Command {
		return &logpb.Command{Command: &logpb.Command_JobMoved{JobMoved: &logpb.JobMoved{JobId: "j", NumericsClass: gpuClasses[worker]}}}
	}
	allow := controlCommand("j", logpb.JobAction_JOB_ACTION_RESUME)
	allow.GetJobControlled().MayMove = true
	m := beginOnOldGPU(t, false)
	m.mustApply(agreeCommand())
	m.mustRefuse(gpuGang(2, "new"), ErrInvalid)
	m.mustApply(controlCommand("j", logpb.JobAction_JOB_ACTION_RESUME)) // as of version 0.7
	m.mustRefuse(moveTo("new"), ErrState)

	m.mustApply(allow)
	m.mustApply(gpuGang(2, "old")) // its class is back
	m.mustRefuse(moveTo("new"), ErrState)

	m.mustApply(allow)
	m.mustApply(finishCommand("j", logpb.JobState_JOB_STATE_QUEUED))
	m.mustApply(controlCommand("j", logpb.JobAction_JOB_ACTION_PAUSE))
	m.mustRefuse(moveTo("new"), ErrState)

	m.mustApply(allow)
	m.mustRefuse(moveTo("ampere"), ErrInvalid)
	m.mustApply(moveTo("new"))
	m.mustRefuse(moveTo("old"), ErrState)
	m.mustRefuse(gpuGang(3, "old"), ErrInvalid)
	m.mustApply(gpuGang(3, "new"))
}

// TestStepFixesTheClass: a queued job may begin again in another class until the log knows a step,
// once no coordinator would refuse that.
func TestStepFixesTheClass(t *testing.T) {
	m, requeue := beginOnOldGPU(t, false), finishCommand("j", logpb.JobState_JOB_STATE_QUEUED)
	m.mustApply(requeue)
	m.mustRefuse(gpuGang(2, "ampere"), ErrInvalid)
	m.mustApply(agreeCommand())
	m.mustApply(gpuGang(2, "ampere"))
	m.mustRefuse(gpuGang(3, "new"), ErrInvalid)
	m.mustApply(&logpb.Command{Command: &logpb.Command_ProgressMarked{ProgressMarked: &logpb.ProgressMarked{
		JobId: "j", Mark: &logpb.Mark{Generation: 2, Step: 1},
	}}})
	m.mustApply(requeue)
	m.mustRefuse(gpuGang(3, "new"), ErrInvalid)
}

// TestBuildsVersion: entries that version 0.9 refuses stay refused until all coordinators know that
// programs ignore the build, and that jobs on CPUs can move.
func TestBuildsVersion(t *testing.T) {
	const oldCPU, newCPU = "cpu/amd64/avx2/onednn-2/gcc-12-aa", "cpu/amd64/avx2/onednn-3/gcc-14-aa"
	for _, x := range []struct {
		isProgram       bool
		old, new, other string
	}{
		{true, oldCPU, newCPU, "cpu/amd64/avx512/onednn-2/gcc-12-aa"},
		{true, "cuda/programs/gcc-12-aa", "cuda/programs/gcc-14-aa", "cuda/programs/arm64/gcc-12-aa"},
		{true, "cuda/programs/gcc-12-aa", "cuda/sm_75/bb", "cuda/sm_90/bb"},
		{false, oldCPU, newCPU, "cpu/arm64/neon/onednn-2/gcc-12-aa"},
	} {
		classes := map[string]string{"old": x.old, "new": x.new, "other": x.other}
		gangOf := func(number uint64, worker string) *logpb.Command {
			c := generationCommand("j", number, 0, worker)
			c.GetGenerationCreated().Generation.NumericsClass = classes[worker]
			return c
		}
		continueOn := func(worker string) *logpb.Command {
			if x.isProgram {
				return gangOf(2, worker)
			}
			return &logpb.Command{Command: &logpb.Command_JobMoved{JobMoved: &logpb.JobMoved{JobId: "j", NumericsClass: classes[worker]}}}
		}
		d := newDemand()
		d.Program = x.isProgram
		d.MinWorkers = 1
		m := newCheckedState(t, submitCommand("j", "", d))
		for id, class := range classes {
			c := registerCommand(id)
			c.GetWorkerRegistered().Worker.NumericsClass = class
			m.mustApply(c)
		}
		agree := agreeCommand()
		agree.GetVersionAgreed().LogVersion = BuildsVersion - 1
		m.mustApply(agree)
		m.mustApply(gangOf(1, "old"))
		allow := controlCommand("j", logpb.JobAction_JOB_ACTION_RESUME)
		allow.GetJobControlled().MayMove = !x.isProgram
		m.mustApply(allow)
		m.mustRefuse(continueOn("new"), ErrInvalid)

		agree = agreeCommand()
		agree.GetVersionAgreed().LogVersion = BuildsVersion
		m.mustApply(agree)
		m.mustRefuse(continueOn("other"), ErrInvalid)
		m.mustApply(continueOn("new"))
	}
}
