package job

import (
	"errors"
	"fmt"
)

// Set changes fields of a complete job ("how.workers.max=8") and validates the result. After an
// error, spec is as it was. The preset cannot be changed, because its sizes are filled in already.
func Set(spec *Spec, assignments ...string) error { return SetIn(spec, "", assignments...) }

// SetIn is like Set, and puts relative paths below dir unless that is empty.
func SetIn(spec *Spec, dir string, assignments ...string) error {
	layers, errs := parseAssignments(assignments)
	changed := *spec
	_, more := changed.decodeLayers(layers)
	changed.replaceFormerValues()
	if dir != "" {
		changed.resolvePlaces(dir)
	}
	if have := spec.What.Model.Preset; changed.What.Model.Preset != have {
		errs = append(errs, &FieldError{
			"what.model.preset", fmt.Sprintf("is %q with its sizes; want assignments to the sizes", have),
		})
	}
	err := errors.Join(append(errs, more...)...)
	if err == nil {
		err = changed.Validate()
	}
	if err == nil {
		*spec = changed
	}
	return err
}
