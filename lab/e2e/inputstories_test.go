package e2e

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/app/gateway/api"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/file"
	"github.com/ringleader-dev/ringleader/cluster/local"
	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
	"github.com/ringleader-dev/ringleader/internal/testkit/slowtest"
)

var (
	storyCount = flag.Int("stories", 4, "number of stories for TestInputStories")
	firstStory = flag.Int("first-story", 1, "seed of the first of them")
)

// storyFile is an input or a cache of testdata/story.py.
type storyFile struct {
	Name      string
	Git       string // tracked, untracked or ignored
	Place     string // how the program names it: beside itself, relative, or absolute from there
	Missing   string // what the program does without it: nothing (it fails), skipped or fetched
	Writer    string // python, native or child
	Reader    string // python or native
	HoldsTime bool   // so the program never writes the same bytes twice
	Rule      string // of a cache: time or existence
	Rereads   bool   // an input in each step, or a cache after writing it
	Cache     *storyFile
}

// story is a researcher who submits jobs for two days, and edits her folder at any time. Her twin
// makes the same edits in a folder of her own, and runs plain Python instead.
type story struct {
	*testing.T
	random *rand.Rand
	Files  []*storyFile
	Logs   bool
	Result *storyFile // that evaluate rewrites in all jobs, and the loading prints; may be nil
	// isCalm says that she changes nothing. Only her caches get lost.
	isCalm bool

	folder, twins string
	machines      []string // the working directories of workers
	variables     []string // of her shell
	cluster       *daemons // nil before the first submission
	client        *member
	jobs, edits   int
	localRuns     int
	isOutOfSight  bool // her folder, for the present job
	hasOtherRate  bool // the present run has met another STORY_RATE than it began with
}

// TestInputStories checks the two rules of docs/guides/trainer/files.md. A job trains what plain
// Python would have at its submission, or names an unstored input that really differs. And no job
// changes what a later run computes in the user's folder. In every third story she changes nothing,
// and gets no objection through any kills, replacements and repeats.
func TestInputStories(t *testing.T) {
	slowtest.Mark(t)
	t.Parallel()
	for seed := *firstStory; seed < *firstStory+*storyCount; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			s := drawStory(t, seed)
			for range 2 {
				pickOne(s, s.submitJobs, s.submitJobs, s.runLocally)()
				s.editFiles()
			}
			s.judgeFolder()
		})
	}
}

func pickOne[T any](s *story, choices ...T) T { return choices[s.random.IntN(len(choices))] }

func (s *story) hasChance(oneIn int) bool { return s.random.IntN(oneIn) == 0 }

func drawStory(t *testing.T, seed int) *story {
	s := &story{T: t, random: rand.New(rand.NewPCG(uint64(seed), 0)), folder: t.TempDir() + "/study", twins: t.TempDir()}
	s.machines, s.Logs = []string{t.TempDir(), t.TempDir()}, s.hasChance(3)
	s.isCalm = seed%3 == 0
	s.variables = []string{"XDG_CACHE_HOME=" + t.TempDir()}
	noError(t, os.Mkdir(s.folder, 0o755))
	kinds := pickOne(s, []string{"tracked"}, []string{"tracked", "untracked", "ignored"})
	draw := func(name string) *storyFile {
		return &storyFile{Name: name, Place: pickOne(s, "beside", "relative", "absolute"), Writer: pickOne(s, "python", "native", "child"), Reader: "python"}
	}
	tracked, ignored := "train.py helper.py", "*.cache\n*.result"
	for i := range 1 + s.random.IntN(3) {
		f := draw(fmt.Sprintf("input%d.txt", i))
		switch f.Git = pickOne(s, kinds...); f.Git {
		case "tracked":
			tracked += " " + f.Name
		case "ignored":
			ignored += "\n" + f.Name
		}
		f.Missing = pickOne(s, "", "skipped", "fetched")
		if s.hasChance(2) {
			f.Cache = draw(fmt.Sprintf("input%d.cache", i))
			f.Cache.Rule, f.Cache.Rereads = pickOne(s, "time", "time", "existence"), s.hasChance(2)
			f.Cache.HoldsTime = s.hasChance(2)
		} else if f.Git != "tracked" && s.hasChance(2) {
			f.Reader = "native"
		}
		if s.isCalm { // every machine must find what she has not stored
			f.Place = "beside"
		}
		f.Rereads = f.Git == "tracked" && f.Cache == nil && s.hasChance(2)
		s.Files = append(s.Files, f)
		s.saveFile(f.Name, "1")
	}
	if s.hasChance(2) {
		s.Result = draw("best.result")
		s.Result.Place, s.Result.HoldsTime = "beside", true
	}
	if len(kinds) > 1 && s.hasChance(2) {
		s.variables = append(s.variables, "STORY_RATE=3")
	}
	described, err := json.Marshal(map[string]any{"Files": s.Files, "Logs": s.Logs, "Result": s.Result})
	noError(t, err)
	t.Logf("the program has %s; the shell has %q", described, s.variables[1:])
	s.saveFile("train.py", strings.Replace(readFile(t, "testdata/story.py"), `"""{}"""`, `"""`+string(described)+`"""`, 1))
	s.saveFile("helper.py", "VALUE = 1")
	s.saveFile(".gitignore", ignored)
	s.saveFile("job.yaml", fmt.Sprintf(`what: {program: {file: train.py, config: {shift: 0}}, steps: 6, shards: 2, examples_per_shard: 2,
  optimizer: {name: sgd, lr: 1, momentum: 0, weight_decay: 0, schedule: constant, warmup: 0, clip: 0}}
how: {python: %s, checkpoint: {every: 2}, evaluate: {every: 2}, deadlines: {hang: 2m, assemble: 2m, holder: 100ms}}`, pythontest.NumPy(t)))
	(&study{T: t, root: s.folder}).runShell("git init -q && git add " + tracked)
	return s
}

// saveFile writes to her folder and to her twin's, with a later time than any earlier file has.
func (s *story) saveFile(name, text string) {
	for _, folder := range []string{s.folder, s.twins} {
		noError(s.T, os.WriteFile(filepath.Join(folder, name), []byte(text), 0o644))
		noError(s.T, os.Chtimes(filepath.Join(folder, name), time.Time{}, time.Now()))
	}
}

// loseCaches removes each cache in her folder with a chance.
func (s *story) loseCaches(oneIn int) {
	for _, f := range s.Files {
		if f.Cache != nil && s.hasChance(oneIn) {
			s.Logf("%s is lost", f.Cache.Name)
			noError(s.T, os.RemoveAll(filepath.Join(s.folder, f.Cache.Name)))
		}
	}
}

func (s *story) editFiles() {
	if s.isCalm {
		s.loseCaches(2)
		return
	}
	s.edits++
	for _, f := range s.Files {
		if s.hasChance(2) {
			s.Logf("she writes %d to %s", 1+s.edits, f.Name)
			s.saveFile(f.Name, fmt.Sprint(1+s.edits))
		}
	}
	if s.hasChance(3) { // the size tells Python's cache of an edit within the same second
		s.saveFile("helper.py", fmt.Sprintf("VALUE = %d%s", 1+s.edits, strings.Repeat(" ", s.edits)))
	}
}

// runIn runs a command in a folder, with her variables.
func (s *story) runIn(folder string, command ...string) (string, error) {
	ctx, cancel := context.WithTimeout(s.Context(), limit)
	defer cancel()
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	cmd.Dir = folder
	cmd.Env = append(cmd.Environ(), s.variables...)
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func (s *story) mustRunIn(folder string, command ...string) string {
	s.Helper()
	out, err := s.runIn(folder, command...)
	if err != nil {
		s.Fatalf("%q: %v\n%s", command, err, out)
	}
	return out
}

// verdict is the result of plain Python on a snapshot of her folder.
type verdict struct {
	weights  []float32
	snapshot string          // as that run has left it
	kept     map[string]bool // the caches that it has not built
}

func (s *story) judgeFolder() (v verdict) {
	s.Helper()
	v.snapshot = s.TempDir() + "/snapshot"
	s.mustRunIn("/", "cp", "-a", s.folder, v.snapshot)
	plain := []string{"sh", "-c", `"$0" train.py 2>/dev/null`, pythontest.NumPy(s.T)}
	own, twins := s.mustRunIn(v.snapshot, plain...), s.mustRunIn(s.twins, plain...)
	if own != twins {
		s.Fatalf("a job has changed her folder: plain Python computes %s there, and %s in her twin's", own, twins)
	}
	noError(s.T, json.Unmarshal([]byte(own), &v.weights))
	v.kept = map[string]bool{}
	for _, f := range s.Files {
		if f.Cache != nil {
			before, err := os.ReadFile(filepath.Join(s.folder, f.Cache.Name))
			v.kept[f.Cache.Name] = err == nil && string(before) == readFile(s.T, filepath.Join(v.snapshot, f.Cache.Name))
		}
	}
	return v
}

// judgeWeights compares the model of a run with the verdict. shift is the run's config.shift.
func (s *story) judgeWeights(run string, v verdict, shift float32) {
	s.Helper()
	file := s.TempDir() + "/model.safetensors"
	mustRun(s.T, "checkpoint", "export", run, "--out", file)
	want, got, content := slices.Clone(v.weights), make([]float32, len(v.weights)), readFile(s.T, file)
	want[len(want)-2] = 4 * shift
	noError(s.T, binary.Read(strings.NewReader(content[len(content)-4*len(got):]), binary.LittleEndian, got))
	if !slices.Equal(got, want) {
		s.Fatalf("the job has succeeded with the weights %v; plain Python gives %v", got, want)
	}
}

var storyInputs = regexp.MustCompile(`objection ([^;]*): the program|No such file or directory: '([^']*)'`)

// judgeRefusal accepts an error that names only what differs for a program in a working directory.
func (s *story) judgeRefusal(text string, v verdict, directory string) {
	s.Helper()
	s.Logf("the job is refused: %s", text)
	if s.isCalm {
		s.Fatal("she has changed nothing")
	}
	var names []string
	for _, match := range storyInputs.FindAllStringSubmatch(text, -1) {
		names = append(names, strings.Split(match[1]+match[2], ", ")...)
	}
	if len(names) == 0 {
		s.Fatal("the refusal names no input")
	}
	for _, name := range names {
		name = filepath.Base(strings.TrimPrefix(name, "file:"))
		isRate := name == "variable:STORY_RATE" && s.hasOtherRate
		if !isRate && !s.mayBeRefused(name, v, directory) {
			s.Fatalf("%s is no reason to refuse the job", name)
		}
	}
}

// mayBeRefused is false for a tracked input and its cache. The exception is a cache that ignores
// edits, since a loading that finds it may never touch the input.
func (s *story) mayBeRefused(name string, v verdict, directory string) bool {
	differs := func(f *storyFile) bool {
		folder := directory
		if f.Place == "beside" {
			folder = s.folder
		}
		found, err := os.ReadFile(filepath.Join(folder, f.Name))
		return err != nil || string(found) != readFile(s.T, filepath.Join(v.snapshot, f.Name))
	}
	if strings.HasSuffix(name, ".result") { // her folder may be out of sight
		return differs(&storyFile{Name: name, Place: "beside"}) && s.isOutOfSight
	}
	return slices.ContainsFunc(s.Files, func(f *storyFile) bool {
		if f.Git == "tracked" && (f.Cache == nil || f.Cache.Rule == "time" && !s.mayBeOthers(f.Cache, v)) {
			return false
		}
		isNamed := f.Name == name || f.Reader == "native" && name == "array:data.native"
		return isNamed && differs(f) || f.Cache != nil && f.Cache.Name == name && differs(f.Cache)
	})
}

// mayBeOthers tells whether a machine may have a valid cache with other bytes than hers, although
// the job has written neither. A local run shares no record of its writes with any other job.
func (s *story) mayBeOthers(cache *storyFile, v verdict) bool {
	return cache.HoldsTime && v.kept[cache.Name] && s.localRuns > 0 && s.localRuns+s.jobs > 1
}

// drawVariables returns those of a later shell or of a worker. She may have changed or lost one.
func (s *story) drawVariables() []string {
	variables := s.variables
	if !s.isCalm {
		variables = pickOne(s, s.variables, s.variables, s.variables[:1], append(s.variables[:1:1], "STORY_RATE=4"))
	}
	s.hasOtherRate = !slices.Equal(variables, s.variables)
	return append(slices.Clip(variables), fmt.Sprint("SLURM_CPUS_PER_TASK=", s.random.IntN(9)))
}

// runLocally stops a run, and resumes it with its stored files after some edits.
func (s *story) runLocally() {
	s.localRuns++
	v, run, directory := s.judgeFolder(), s.TempDir(), pickOne(s, s.folder, s.machines[0])
	if s.isCalm && directory != s.folder {
		// A local run and a cluster do not know what the other has written. So a cache that one of
		// them has left on a machine is a changed file for the other, which must object.
		directory = s.TempDir()
	}
	s.Logf("she stops a local run, and resumes it in %s", directory)
	s.mustRunIn(s.folder, program, "local", "job.yaml", "--dir", run, "--lanes=1", "--stop-at=3", "--workers", pickOne(s, "1", "2"))
	s.editFiles()
	repeat := []string{program, "local", "job.yaml", "--dir", run, "--lanes=1", "--workers=1"}
	if s.isCalm {
		s.mustRunIn(s.folder, append(repeat, "--stop-at=5")...)
		s.editFiles()
	}
	resume := []string{program, "local", "--resume", run, "--dir", run, "--allow-programs", "--lanes=1", "--workers=1"}
	out, err := s.runIn(directory, slices.Concat([]string{"env", "-u", "STORY_RATE"}, s.drawVariables(), resume)...)
	if err != nil {
		s.judgeRefusal(strings.ReplaceAll(out, "the run was trained", "the program was trained"), v, directory)
		return
	}
	for i := 0; s.isCalm && i < 2; i++ {
		s.editFiles()
		s.mustRunIn(s.folder, repeat...)
	}
	s.judgeWeights(run, v, 0)
}

// submitJobs submits a job or a sweep, which a worker trains after some edits.
func (s *story) submitJobs() {
	if s.cluster == nil {
		var d *daemons
		d, s.cluster = startForPrograms(s.T, "--raft-heartbeat=200ms")
		s.client = d.newMember("ada", "", "--role=admin")
	}
	s.jobs++
	key, machine := fmt.Sprint("day", s.jobs), pickOne(s, append(s.machines, s.folder)...)
	submit, keys := append([]string{program, "job", "submit", "job.yaml", "--key", key}, s.client.flags...), []string{key}
	directory := machine
	if s.hasChance(4) {
		submit, keys = append(submit, "--sweep=what.program.config.shift=0,1"), []string{key + ":shift=0", key + ":shift=1"}
		if s.isCalm {
			s.loseCaches(1)
		}
	}
	isOutOfSight := machine != s.folder && !s.isCalm && s.hasChance(3)
	s.isOutOfSight = isOutOfSight
	if !isOutOfSight && s.hasChance(5) {
		submit, directory = append(submit, "--set=what.program.directory=."), s.folder
	}
	s.Logf("she submits a job with %q, for a worker in %s; her folder is out of sight: %v", submit[10:], machine, isOutOfSight)
	v := s.judgeFolder()
	s.mustRunIn(s.folder, submit...)
	s.editFiles()
	if isOutOfSight {
		noError(s.T, os.Rename(s.folder, s.folder+"-away"))
		defer func() { noError(s.T, os.Rename(s.folder+"-away", s.folder)) }()
	}
	variables := s.drawVariables()
	if !isOutOfSight && len(keys) == 1 && (s.isCalm || s.hasChance(3)) {
		s.killInStep(machine, variables, key)
		s.editFiles()
	}
	worker := s.startWorker(machine, variables)
	for shift, key := range keys {
		if refusal := s.awaitEnd(key, nil); refusal != "" {
			s.judgeRefusal(refusal, v, directory)
			cancel := append([]string{program, "job", "cancel", key}, s.client.flags...)
			_, _ = s.runIn("/", cancel...) // it may have failed already
		} else {
			s.judgeWeights(s.getJob(key).Store(), v, float32(shift))
		}
	}
	noError(s.T, worker.cmd.Process.Kill())
	<-worker.done
	if s.isCalm {
		s.editFiles()
		s.mustRunIn(s.folder, submit...)
	}
}

func (s *story) startWorker(machine string, variables []string) *daemon {
	cmd := exec.CommandContext(s.Context(), program, append([]string{"worker", "--device=cpu", "--dir", s.TempDir()}, s.cluster.flags...)...)
	cmd.Dir = machine
	cmd.Env = append(cmd.Environ(), variables...)
	return s.cluster.awaitAttachment(s.cluster.startCommand(cmd))
}

// killInStep lets a worker train a job up to a step, unless it refuses the job.
func (s *story) killInStep(machine string, variables []string, key string) {
	s.Log("a first worker is killed")
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	noError(s.T, err)
	held := make(chan net.Conn, 1)
	go func() {
		defer close(held)
		if connection, err := listener.Accept(); err == nil {
			held <- connection
		}
	}()
	worker := s.startWorker(machine, append(slices.Clip(variables), fmt.Sprint("STORY_HOLD=", listener.Addr().(*net.TCPAddr).Port)))
	s.awaitEnd(key, func() bool { return len(held) > 0 && s.knowsResult(key) })
	noError(s.T, worker.cmd.Process.Kill())
	<-worker.done
	listener.Close()
	for connection := range held {
		connection.Close()
	}
}

// knowsResult is false until the store knows of a result that native code or a child writes. Such
// a write is found when evaluate returns, and after an earlier kill it looks like the user's edit.
// Python's writes are announced, so a kill may come at any time.
func (s *story) knowsResult(key string) bool {
	if s.Result == nil || s.Result.Writer == "python" {
		return true
	}
	store, err := file.Open(s.getJob(key).Store())
	noError(s.T, err)
	defer store.Close()
	written, err := checkpoints.ReadWritten(s.Context(), store)
	noError(s.T, err)
	return slices.Contains(written.ListNames(), s.Result.Name)
}

// awaitEnd returns why no worker trains a job, or "" if it has succeeded or isDone, which may be
// nil, returns true.
func (s *story) awaitEnd(key string, isDone func() bool) (refusal string) {
	var reason string
	err := local.Poll(s.Context(), limit, "the job has ended", func(context.Context) (bool, error) {
		j := s.getJob(key)
		if j.State == "failed" || storyInputs.MatchString(j.Reason) {
			refusal = j.Reason
		}
		reason = j.Reason
		return refusal != "" || j.State == "succeeded" || isDone != nil && isDone(), nil
	})
	if err != nil {
		s.Fatalf("%v: %s", err, reason)
	}
	return refusal
}

func (s *story) getJob(key string) api.Job {
	j, err := s.client.Get(s.Context(), key)
	noError(s.T, err)
	return api.DescribeJob(j)
}
