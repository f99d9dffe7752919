package place

import (
	"errors"
	"os"
	"testing"
)

func TestParse(t *testing.T) {
	for text, want := range map[string]string{
		"s3://bucket//jobs/a/": "s3://bucket/jobs/a", "s3://bucket/jobs/b/../a": "s3://bucket/jobs/a",
		"s3://bucket/../other": "s3://bucket/other", "s3://bucket/": "s3://bucket", "s3://bucket/a%20?#": "s3://bucket/a%20?#",
		"file:///jobs/%61": "/jobs/a", "/jobs/%61/.": "/jobs/%61", "//jobs/../../a": "/a", "/": "/",
		"": "", "jobs/a": "", "../jobs": "", "file://host/a": "", "file://": "", "s3://": "", "s3:///a": "", "gs://a/b": "",
	} {
		p, err := Parse(text)
		if p.String() != want || (err != nil) != (want == "") || Of(want) != p {
			t.Errorf("Parse(%q) = %q, %v; want %q", text, p, err, want)
		}
	}
}

func TestWithin(t *testing.T) {
	for _, c := range []struct {
		inner, outer string
		want         bool
	}{
		{"/a/b", "/a", true}, {"/a", "file:///a/", true}, {"/a", "/", true}, {"s3://b/a", "s3://b", true},
		{"/ab", "/a", false}, {"/a", "/a/b", false}, {"/a/../b", "/a", false}, {"s3://b/a", "/a", false},
		{"s3://bb", "s3://b", false}, {"/a", "", false}, {"", "/", false}, {"", "", false},
	} {
		if got := Of(c.inner).Within(Of(c.outer)); got != c.want {
			t.Errorf("%q within %q: %t", c.inner, c.outer, got)
		}
	}
}

func TestResolve(t *testing.T) {
	dir := Of(t.TempDir()).Resolve()
	if err := errors.Join(os.Mkdir(dir.Join("real").String(), 0o777), os.Symlink("real", dir.Join("link").String())); err != nil {
		t.Fatal(err)
	}
	named, want := dir.Join("link/not/there"), dir.Join("real/not/there")
	if got, moved := named.Resolve(), named.Move(dir.Join("link"), dir.Join("real")); got != want || moved != want {
		t.Errorf("%s is resolved to %s and moved to %s, want %s", named, got, moved, want)
	}
}
