// Package place parses and compares the locations of stores, runs, checkpoints and data sets.
//
// Users spell one place in many ways: as a path or a file URL, with "..", or with doubled or
// trailing slashes. Code that compares places parses them here, and never compares their texts.
package place

import (
	"fmt"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"strings"
)

// Forms lists what Parse accepts, for errors.
const Forms = "/PATH, file:///PATH, s3://BUCKET/PREFIX"

const s3Scheme = "s3://"

// Place is an absolute folder, or a prefix in an S3 bucket. Two spellings of a place give equal
// values, unless one has a symbolic link: see Resolve. The zero value is no place.
type Place struct {
	bucket string // with s3Scheme; empty: a folder
	path   string // clean, and begins with a slash
}

// IsURL reports whether a text has a scheme.
func IsURL(text string) bool { return strings.Contains(text, "://") }

// IsAbsolute reports whether a path or URL means the same in any working directory.
func IsAbsolute(text string) bool { return IsURL(text) || path.IsAbs(text) }

// IsS3 reports whether a text is the URL of a bucket, or of a prefix in one.
func IsS3(text string) bool { return strings.HasPrefix(text, s3Scheme) }

// Parse reads one of Forms. It refuses a relative path, which names another place on each machine.
func Parse(text string) (Place, error) {
	switch {
	case IsS3(text):
		if bucket, prefix, _ := strings.Cut(text[len(s3Scheme):], "/"); bucket != "" {
			return Place{s3Scheme + bucket, path.Clean("/" + prefix)}, nil
		}
	case IsURL(text):
		if u, err := url.Parse(text); err == nil && strings.HasPrefix(text, "file://") && u.Host == "" && u.Path != "" {
			return Place{path: path.Clean(u.Path)}, nil
		}
	case path.IsAbs(text):
		return Place{path: path.Clean(text)}, nil
	}
	return Place{}, fmt.Errorf("%.300q is no absolute path or URL; allowed: %s", text, Forms)
}

// Of is Parse for a text that was checked before or may be empty. It returns the zero Place in the
// place of an error.
func Of(text string) Place {
	p, _ := Parse(text)
	return p
}

// FromHere is Parse for a text of this machine, whose relative paths start at the working
// directory.
func FromHere(text string) (Place, error) {
	if IsAbsolute(text) {
		return Parse(text)
	}
	full, err := filepath.Abs(text)
	return Place{path: full}, err
}

// String returns the path of a folder, or s3://BUCKET/PREFIX.
func (p Place) String() string {
	if p.bucket != "" && p.path == "/" {
		return p.bucket
	}
	return p.bucket + p.path
}

// IsZero reports whether p is no place.
func (p Place) IsZero() bool { return p == Place{} }

// IsFolder reports whether p is in a file system.
func (p Place) IsFolder() bool { return p.bucket == "" && p.path != "" }

// Within reports whether p is outer, or lies below it. The zero Place neither lies within a place
// nor contains one.
func (p Place) Within(outer Place) bool {
	return !outer.IsZero() && p.bucket == outer.bucket &&
		(p.path == outer.path || strings.HasPrefix(p.path, strings.TrimSuffix(outer.path, "/")+"/"))
}

// Below reports whether p lies within outer, and is not outer itself.
func (p Place) Below(outer Place) bool { return p != outer && p.Within(outer) }

// Join returns the place with this name in p.
func (p Place) Join(name string) Place {
	if !p.IsZero() {
		p.path = path.Join(p.path, name)
	}
	return p
}

// Base returns the last element of the path.
func (p Place) Base() string { return path.Base(p.path) }

// Parent returns the place that contains p. The root of a bucket or file system has the zero Place.
func (p Place) Parent() Place {
	if p.path == "/" {
		return Place{}
	}
	return p.Join("..")
}

// Resolve returns the place without symbolic links, as this machine sees it. The place need not
// exist.
func (p Place) Resolve() Place {
	if !p.IsFolder() || p.path == "/" {
		return p
	}
	if target, err := filepath.EvalSymlinks(p.path); err == nil {
		return Place{path: target}
	}
	return p.Parent().Resolve().Join(p.Base())
}

// IsOpenToAll reports whether p is a folder that every user of this machine may enter.
func (p Place) IsOpenToAll() bool {
	for at := p.Resolve(); at.IsFolder(); at = at.Parent() {
		if info, err := os.Stat(at.path); err != nil || info.Mode()&0o001 == 0 {
			return false
		}
	}
	return p.IsFolder()
}

// Move returns the place that p has when the folder from becomes to. A place outside of from stays.
func (p Place) Move(from, to Place) Place {
	if !p.Within(from) {
		return p
	}
	return to.Join(p.path[len(from.path):])
}
