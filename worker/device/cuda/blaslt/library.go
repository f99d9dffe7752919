//go:build cuda

package blaslt

// #cgo LDFLAGS: -ldl
// #include <stdlib.h>
// #include "plan.h"
import "C"

import (
	"fmt"
	"io/fs"
	"strings"
	"unsafe"
)

// Library is a loaded cuBLASLt with a handle for one GPU.
type Library struct {
	file   string
	calls  *C.struct_lt_calls
	handle unsafe.Pointer

	hasSplitDefect bool // see AvoidSplitDefect
}

// OpenFile loads one library for the GPU whose context is current. If the file is missing, the
// error matches fs.ErrNotExist.
func OpenFile(file string) (*Library, error) {
	l, err := openLibrary(file)
	if err != nil {
		return nil, err
	}
	if err := l.statusError("create a handle", C.lt_create(l.calls, &l.handle)); err != nil {
		C.free(unsafe.Pointer(l.calls))
		return nil, err
	}
	return l, nil
}

// loaderError is a message of dlopen, which has no error codes.
type loaderError string

func (e loaderError) Error() string { return string(e) }

func (e loaderError) Is(target error) bool {
	return target == fs.ErrNotExist && e == "cannot open shared object file: No such file or directory"
}

// openLibrary loads a library and finds its functions. Their addresses are in C memory, to which
// plans refer.
func openLibrary(file string) (*Library, error) {
	name := C.CString(file)
	defer C.free(unsafe.Pointer(name))
	calls := (*C.struct_lt_calls)(C.calloc(1, C.sizeof_struct_lt_calls))
	if why := C.lt_open(name, calls); why != nil {
		C.free(unsafe.Pointer(calls))
		return nil, fmt.Errorf("open %s: %w", file, loaderError(strings.TrimPrefix(C.GoString(why), file+": ")))
	}
	return &Library{file: file, calls: calls}, nil
}

// File returns the file name of the library.
func (l *Library) File() string { return l.file }

// Version returns the version, for example "13.1.0".
func (l *Library) Version() string {
	v := int(C.lt_version(l.calls))
	return fmt.Sprintf("%d.%d.%d", v/10000, v/100%100, v%100)
}

// Close destroys the handle. The context must be current, and all plans closed.
func (l *Library) Close() error {
	err := l.statusError("destroy a handle", C.lt_destroy(l.calls, l.handle))
	C.free(unsafe.Pointer(l.calls))
	return err
}

func (l *Library) statusError(what string, status C.int) error {
	if status == C.LT_SUCCESS {
		return nil
	}
	return fmt.Errorf("%s with %s: status %d, %s", what, l.file, int(status), C.GoString(C.lt_status_name(l.calls, status)))
}
