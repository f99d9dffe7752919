//go:build cuda

package cuda

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"gorgonia.org/cu"

	"github.com/ringleader-dev/ringleader/worker/device/cuda/blaslt"
)

// selectedLibrary is the file of SelectLibrary.
var selectedLibrary string

// SelectLibrary makes all GPUs of this process use one file of cuBLASLt, which is a path or a name
// for the system's loader. With "", they search for one. Call it before Open and List.
func SelectLibrary(file string) { selectedLibrary = file }

// The arguments of SkipLibraries.
var (
	faultedLibraries map[string]string
	restartWithout   = func(file, _ string) error {
		return fmt.Errorf("select another library than %s, or this package's own products", file)
	}
)

// SkipLibraries makes this process pass over the files of cuBLASLt whose trial has faulted in an
// earlier one. faulted has the reason for each file. After another such fault the process cannot
// use the GPU any more, so Open calls restart, which should replace the process. If it returns,
// Open fails with its error. Call SkipLibraries before Open and List.
func SkipLibraries(faulted map[string]string, restart func(file, reason string) error) {
	faultedLibraries = faulted
	restartWithout = restart
}

// openProducts opens cuBLASLt, or records why that is not possible. The context must be current.
func (d *gpu) openProducts(own bool) error {
	d.products = "kernels of this program"
	if own {
		return nil
	}
	search, err := d.searchLibrary()
	if err != nil {
		return err
	}
	if d.library != nil {
		return d.recordLibrary(search.passedOver)
	}
	d.noLibrary = errors.New(strings.Join(search.reasons, "; "))
	switch {
	case search.fallback != "":
		return d.useFallback(search)
	case search.hasWrongLibrary:
		d.advice = fmt.Sprintf("cuBLASLt is not used, because its trial went wrong: %s; slower kernels compute the matrix products, "+
			"in another numerics class; %s", strings.Join(search.passedOver, "; "), upgradeLibrary)
	case selectedLibrary != "":
		return fmt.Errorf("RINGLEADER_CUBLASLT is %q: %w; expected a cuBLASLt that fits the driver, such as libcublasLt.so.12 or its path", selectedLibrary, d.noLibrary)
	}
	d.products += fmt.Sprintf(", without cuBLASLt: %v; found no other in site-packages", d.noLibrary)
	return nil
}

// librarySearch describes the files that were not taken.
type librarySearch struct {
	reasons    []string // for each of them
	passedOver []string // the reasons of those that exist
	// fallback is the first one that has given a handle, and nothing wrong; empty: none
	fallback        string
	fallbackFault   error
	hasWrongLibrary bool // one has computed a wrong result, or has faulted
}

// searchLibrary sets d.library to the first cuBLASLt that passes its trial, if there is one.
func (d *gpu) searchLibrary() (s librarySearch, _ error) {
	for file := range blaslt.ListFiles(selectedLibrary) {
		if reason, hasFaulted := faultedLibraries[file]; hasFaulted {
			s.passOver(errors.New(reason))
			s.hasWrongLibrary = true
			continue
		}
		library, fault := d.openLibrary(file)
		if fault == nil {
			if fault = d.tryLibrary(library); fault == nil {
				d.library = library
				return s, nil
			}
			_ = library.Close() // fault says more
			if errors.Is(fault, errWrongResult) {
				s.hasWrongLibrary = true
			} else if s.fallback == "" {
				s.fallback = file
				s.fallbackFault = fault
			}
		}
		s.passOver(fault)
		if !errors.Is(fault, fs.ErrNotExist) && cu.Synchronize() != nil {
			d.lost.Store(true)
			return s, fmt.Errorf("%w; %w", fault, restartWithout(file, nameError(fault).Error()))
		}
	}
	return s, nil
}

func (s *librarySearch) passOver(fault error) {
	reason := nameError(fault).Error()
	s.reasons = append(s.reasons, reason)
	if !errors.Is(fault, fs.ErrNotExist) {
		s.passedOver = append(s.passedOver, reason)
	}
}

func (d *gpu) openLibrary(file string) (*blaslt.Library, error) {
	use := d.beginUse(code{name: file})
	defer d.endUse(use)
	return blaslt.OpenFile(file)
}

const upgradeLibrary = "run pip install --upgrade nvidia-cublas-cu12"

// useFallback takes a library that has refused the product of its trial. It may still compute a
// job's products, and running jobs have it in their numerics class.
func (d *gpu) useFallback(s librarySearch) (err error) {
	const remedy = upgradeLibrary + ", or pass --own-products"
	if d.library, err = d.openLibrary(s.fallback); err == nil {
		err = d.recordLibrary(nil)
	}
	failed := "no cuBLASLt passes its trial: " + strings.Join(s.passedOver, "; ")
	if err != nil {
		return fmt.Errorf("%w; %s; %s", err, failed, remedy)
	}
	d.products += ", although " + failed
	if !errors.Is(s.fallbackFault, errDeclined) { // declined products have a note of their own
		d.advice = failed + "; " + remedy
	}
	return nil
}

// recordLibrary adds d.library to the numerics class and to the description for users.
func (d *gpu) recordLibrary(passedOver []string) error {
	multiprocessors, err := d.dev.Attribute(cu.MultiprocessorCount)
	if err != nil {
		return fmt.Errorf("count multiprocessors: %w", err)
	}
	algorithms, err := d.hashAlgorithms(d.library)
	if err != nil {
		return err
	}
	d.class += fmt.Sprintf("/cublaslt-%s/%dsm-%s", d.library.Version(), multiprocessors, algorithms)
	major, _, err := d.dev.ComputeCapability()
	if err != nil {
		return fmt.Errorf("read the compute capability: %w", err)
	}
	if d.library.AvoidSplitDefect(major) {
		d.class += "-resplit"
	}
	d.products = fmt.Sprintf("cuBLASLt %s (%s)", d.library.Version(), d.library.File())
	if len(passedOver) > 0 {
		d.products += "; passed over: " + strings.Join(passedOver, "; ")
	}
	return nil
}

func (d *gpu) hashAlgorithms(library *blaslt.Library) (string, error) {
	if d.noBFloat16 != nil {
		return library.FingerprintFloat32()
	}
	return library.Fingerprint()
}
