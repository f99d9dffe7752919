package history

import (
	"fmt"
	"slices"

	"github.com/ringleader-dev/ringleader/internal/numerics"
)

// ClassCount is a number of workers of one numerics class.
type ClassCount struct {
	Class   string
	Workers int
}

// describeSplit says that the workers would suffice in one class, and names the remedy.
func (s *Shortage) describeSplit() string {
	change := findClassRemedy(s.Split)
	if s.Class != "" { // the reason already names the classes, and what.mixed is fixed
		return "together they would suffice: add workers of the job's class" + prefixed(", or ", change)
	}
	var counts []string
	for _, c := range s.Split {
		counts = append(counts, fmt.Sprintf("%d of %s", c.Workers, c.Class))
	}
	return "enough workers are idle, but their numerics classes differ (" + joinNames(counts) + "): " +
		"add workers of one class" + prefixed(", ", change) + ", or give up identical results with what.mixed: allow"
}

// findClassRemedy returns what can give workers of these classes the same one, or an empty text.
func findClassRemedy(classes []ClassCount) string {
	first := classes[0].Class
	differIn := func(part func(class string) string) bool {
		return slices.ContainsFunc(classes, func(c ClassCount) bool { return part(c.Class) != part(first) })
	}
	switch {
	case differIn(numerics.Host):
		return ""
	case numerics.IsCPU(first) && differIn(numerics.Hardware):
		return "start the workers with the same --isa"
	case differIn(numerics.Hardware), numerics.Hardware(first) == "":
		return ""
	case numerics.IsCPU(first):
		return "run the same build on all workers"
	}
	return "run the same build on all workers, with the same cuBLASLt or with --own-products"
}
