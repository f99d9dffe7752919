package sweep

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/job"
)

func makeGrid(key string, texts ...string) ([]Point, error) {
	var axes []Axis
	for _, text := range texts {
		a, err := ParseAxis(text)
		if err != nil {
			return nil, err
		}
		axes = append(axes, a)
	}
	return Grid(key, axes)
}

// TestKeysStay has keys as clusters store them. Other keys would train a repeated sweep again.
func TestKeysStay(t *testing.T) {
	for _, c := range []struct {
		axes []string
		want string
	}{
		{[]string{"what.seed=1,2", "what.optimizer.lr=0.01, 3e-3"}, "t:lr=0.01:seed=1 t:lr=3e-3:seed=1 t:lr=0.01:seed=2 t:lr=3e-3:seed=2"},
		{[]string{"what.optimizer.lr=0.01", "what.seed=1"}, "t:lr=0.01:seed=1"},
		{[]string{"what.optimizer.lr=1", "what.program.config.lr=2"}, "t:what.optimizer.lr=1:what.program.config.lr=2"},
		{[]string{"what.program.config.widths=[64, 64]"}, "t:widths=64_64~a48552c6"},
	} {
		points, err := makeGrid("t", c.axes...)
		var keys []string
		for _, p := range points {
			keys = append(keys, p.Key)
		}
		if got := strings.Join(keys, " "); err != nil || got != c.want {
			t.Errorf("%q: %s, %v; want %s", c.axes, got, err, c.want)
		}
	}
}

func TestBadSweeps(t *testing.T) {
	ten := "=0,1,2,3,4,5,6,7,8,9"
	var huge []string
	for i := range 20 {
		huge = append(huge, fmt.Sprint("f", i, ten))
	}
	for want, axes := range map[string][]string{
		"want FIELD=VALUE":           {"what.seed"},
		"value 3 is empty":           {"what.seed=1,2,"},
		"the value 1 is given twice": {"what.seed=1,2, 1"},
		"a ] is missing":             {"x=[1,2"},
		"a } closes nothing":         {"x=[1}"},
		`a " is not closed`:          {`x="a,b`},
		"follows the closing quote":  {`x="a"b`},
		"set the same field":         {"what.program.config={a: 1}", "what.program.config.a=2"},
		"1000 jobs; want at most":    {"a" + ten, "b" + ten, "c" + ten},
		"100000000000000000000 jobs": huge,
	} {
		if _, err := makeGrid("t", axes...); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", axes, err, want)
		}
	}
	for _, key := range []string{"a/b", "a=b", "a b", "a\x1b", "a\xff", strings.Repeat("k", 101)} {
		if _, err := makeGrid(key, "a=1"); err == nil {
			t.Errorf("the key %q is accepted", key)
		}
	}
}

func randomText(r *rand.Rand) string {
	letters := []rune(`ab1 ,,[]{}"'\:=/ä`)
	text := make([]rune, r.IntN(12))
	for i := range text {
		text[i] = letters[r.IntN(len(letters))]
	}
	return string(text)
}

func randomValue(r *rand.Rand, depth int) any {
	switch r.IntN(2 + 2*min(depth, 1)) {
	case 0:
		return r.IntN(100)
	case 1:
		return randomText(r)
	case 2:
		return []any{randomValue(r, depth-1), randomValue(r, depth-1)}
	}
	return map[string]any{"k" + randomText(r): randomValue(r, depth-1), "z": randomValue(r, depth-1)}
}

// TestValuesReachTheJob sweeps over random values in JSON, and reads them back from the jobs. All
// keys must differ, belong to the sweep, and be fit for the name of a store.
func TestValuesReachTheJob(t *testing.T) {
	const file = "what: {steps: 1, program: {file: a.py}}\nhow: {store: '/stores/{key}'}"
	r := rand.New(rand.NewPCG(1, 2))
	for range 200 {
		var values []string
		for range 3 {
			text, _ := json.Marshal(randomValue(r, 2))
			if !slices.Contains(values, string(text)) {
				values = append(values, string(text))
			}
		}
		name := "n" + randomText(r) + "e"
		double, _ := json.Marshal(name)
		single := "'" + strings.ReplaceAll(name, "'", "''") + "'"
		points, err := makeGrid("2022-09-18T00:00", "what.program.config.x="+strings.Join(values, ", "), "name="+string(double)+","+single)
		if err != nil || len(points) != 2*len(values) {
			t.Fatalf("%q, %q: %d jobs, %v", values, name, len(points), err)
		}
		keys := map[string]bool{}
		for i, p := range points {
			spec, err := job.Parse([]byte(file), "/", p.Assignments...)
			if err == nil {
				err = spec.NameStore(p.Key, "id")
			}
			if want := `{"x":` + values[i/2] + `}`; err != nil || string(spec.What.Program.Config) != want || spec.Name != name {
				t.Fatalf("%q: config %s, name %q, %v; want %s, %q", p.Assignments, spec.What.Program.Config, spec.Name, err, want, name)
			}
			if keys[p.Key] || Of(p.Key) != "2022-09-18T00:00" {
				t.Fatalf("key %q of sweep %q after %v", p.Key, Of(p.Key), keys)
			}
			keys[p.Key] = true
		}
	}
}

func TestLongKeysAreHashed(t *testing.T) {
	var axes []string
	for i := range 8 {
		axes = append(axes, fmt.Sprint(strings.Repeat("f", 30), i, "=1,2"))
	}
	points, err := makeGrid("t", axes...)
	keys := map[string]bool{}
	for _, p := range points {
		if len(p.Key) <= maxJobKey && Of(p.Key) == "t" {
			keys[p.Key] = true
		}
	}
	if err != nil || len(keys) != 256 {
		t.Errorf("%d good keys, %v; want 256", len(keys), err)
	}
}

func TestOtherKeysAreNoSweeps(t *testing.T) {
	for _, key := range []string{"", "nightly", "daily-2022-09-18T00:00:00", "lr=0.01", ":lr=1", "a=b:c=d"} {
		if got := Of(key); got != "" {
			t.Errorf("the key %q is of sweep %q", key, got)
		}
	}
}

// TestKeysHaveNoCredentials: a key shows no more of a value than the view of its job does.
func TestKeysHaveNoCredentials(t *testing.T) {
	for axis, isShown := range map[string]bool{
		"db.password=Zq8a,Zq8b": false, `api_key="Zq8a",'Zq8b'`: false, "password=@Zq8a,@Zq8b": false,
		"db={password: Zq8a},{password: Zq8b}": false, "dbs=[{secret: Zq8a}],[{secret: Zq8b}]": false,
		"dsn=pg://u:Zq8a@h,pg://u:Zq8b@h": false, "url=s3://b?sig=Zq8a,s3://b?sig=Zq8b": false,
		"pad_token=Zq8a,Zq8b": true, "url=s3://Zq8a,s3://Zq8b": true,
	} {
		points, err := makeGrid("t", "what.program.config."+axis)
		if err != nil || points[0].Key == points[1].Key {
			t.Fatalf("%s: %v, %v; want two keys", axis, points, err)
		}
		if key := points[0].Key; strings.Contains(key, "Zq8") != isShown || Of(key) != "t" || HideValues(key) != key {
			t.Errorf("%s has the key %s, shown as %s", axis, key, HideValues(key))
		}
	}
	for key, want := range map[string]string{
		"t:lr=1:password=Zq8": "t:lr=1:password=****", "t:dsn=pg://u:Zq8@h": "t:dsn=pg://****@h",
		"t:use_secret=true": "t:use_secret=true", "password": "password",
	} {
		if got := HideValues(key); got != want {
			t.Errorf("%s is shown as %s; want %s", key, got, want)
		}
	}
}
