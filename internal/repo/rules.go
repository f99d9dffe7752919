package repo

// Rule is a rule that all source files follow.
type Rule struct {
	Name  string
	Why   string
	Check func(*Tree) []string // returns a message for each violation, which begins with a position
}

// Rules returns all rules.
func Rules() []Rule {
	return []Rule{
		{"order", "a top-level folder can be understood, tested and replaced without those after it", checkOrder},
		{"reach", "workers run without Raft", checkReach},
		{"homes", "a third-party module that is used in one place can be replaced there", checkModuleHomes},
		{"cgo", "only device backends and listed kernels are written in C", checkCgo},
		{"pure", "replicas must compute the same results, without clocks, randomness, input, output and goroutines", checkPure},
		{"names", "the name of a package says what the package contains", checkPackageNames},
		{"init", "an import must not change what a program does", checkInits},
		{"environment", "the options of a package are visible in its API", checkEnvironment},
		{"sleep", "tests that sleep are slow, and fail on busy machines", checkSleeps},
		{"fake time", "the race detector sometimes fails in tests on fake time that use more than one processor", checkFakeTime},
		{"goleak", "goroutines that do not end leak memory", checkLeaks},
		{"comments", "readers begin with the package comment", checkPackageComments},
		{"columns", "long comment lines are hard to read, and editors show two files side by side", checkCommentWidth},
		{"size", "long files are hard to understand", checkSizes},
		{"generated", "the other rules skip generated files", checkGeneratedHeaders},
		{"paths", "texts must be true on every machine", checkPaths},
		{"references", "a reader must find the documents that texts mention", checkReferences},
		{"indexes", "a reader must find each page of the manual, and each decision", checkIndexes},
	}
}
