package release

import "fmt"

// CheckWorker returns an error if a worker's level is below Oldest. version is what the worker
// says about its program.
func CheckWorker(id string, level Level, version string) error {
	if level >= Oldest {
		return nil
	}
	if version == "" {
		version = "0.2 or earlier"
	}
	return refuse("worker "+id, version, "upgrade the worker, and start it with the same --dir")
}

// CheckCoordinator returns an error if a coordinator reads only versions of the log from
// before Oldest.
func CheckCoordinator(addr string, logVersion int32) error {
	if logVersion >= Oldest.LogVersion() {
		return nil
	}
	// From 0.5 on, each release has added one version of the log.
	version := "0.4 or earlier"
	if logVersion >= 4 {
		version = Level(logVersion + 1).String()
	}
	remedy := fmt.Sprintf("stop all coordinators that are older than %s, and then start version %s on the same --data-dir", Oldest, Own)
	return refuse("coordinator "+addr, version, remedy)
}

func refuse(process, version, remedy string) error {
	return fmt.Errorf("%s has version %s, but version %s works only with %s or later; %s", process, version, Own, Oldest, remedy)
}
