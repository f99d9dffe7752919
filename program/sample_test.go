package program

import "testing"

func TestNameChangedPart(t *testing.T) {
	const files, runs = "2:aa day=1/a.csv=81 b.csv=93", "400:aa a,m=1200 n,z=900"
	for _, c := range []struct{ was, now, want string }{
		{files, "2:bb day=1/a.csv=7 b.csv=93", "the size of day=1/a.csv is 7 bytes, and was 81"},
		{files, "3:bb", "the number of parts is 3, and was 2"},
		{files, "1:bb day=1/a.csv=81", "b.csv is missing among the parts"},
		{files, "3:bb day=1/a.csv=81 b.csv=93 c.csv=0", "c.csv is new among the parts"},
		{files, "2:bb b.csv=93 day=1/a.csv=81", "the order of the parts"},
		{runs, "400:bb a,m=1200 n,z=901", "the size of n to z is 901 bytes, and was 900"},
		{runs, "401:bb a,l=1100 m,y=990 z=10", "the number of parts is 401, and was 400"},
		{"2:aa", "2:bb", "the names, order or file sizes of the parts"},
	} {
		if got := nameChangedPart(c.was, c.now); got != c.want {
			t.Errorf("%q, then %q: %q, want %q", c.was, c.now, got, c.want)
		}
	}
}
