package main

import (
	"encoding/json"
	"maps"
	"os"
	"slices"
	"strings"
	"syscall"

	"github.com/ringleader-dev/ringleader/worker/device/cuda"
)

// faultedVariable passes the files of cuBLASLt whose trial has faulted to the next process. Its
// value is a JSON object with the reason for each file.
const faultedVariable = "RINGLEADER_FAULTED_CUBLASLT"

// skipFaultedLibraries makes the command start again if a library's trial faults, and then pass
// over that library. A kernel's fault ruins the GPU's context, and only a new process gets a new
// one, because cuBLASLt never releases it.
func skipFaultedLibraries() {
	faulted := map[string]string{}
	_ = json.Unmarshal([]byte(os.Getenv(faultedVariable)), &faulted) // usually unset
	cuda.SkipLibraries(faulted, func(file, reason string) error {
		all := map[string]string{file: reason}
		maps.Copy(all, faulted)
		text, err := json.Marshal(all)
		if err != nil {
			return err
		}
		isOld := func(entry string) bool { return strings.HasPrefix(entry, faultedVariable+"=") }
		environment := slices.DeleteFunc(slices.Clone(opener.Environment), isOld)
		return startAgain(append(environment, faultedVariable+"="+string(text)))
	})
}

// startAgain replaces the process by a new one with the same arguments. It returns only an error.
func startAgain(environment []string) error {
	self, err := os.Executable() // the process keeps its name
	if err != nil {
		return err
	}
	return syscall.Exec(self, os.Args, environment)
}
