package mlflow

import (
	"maps"
	"path"
	"slices"
	"strings"
	"testing"
)

func TestNamesStayDistinct(t *testing.T) {
	long := strings.Repeat("x", 300)
	names := []string{
		"loss", "recall@10", "error(age<30)", "error(age>30)", "error_age_30_", "损失", "精度", "a//b", "/a", "../a", "",
		long + "1", long + "2",
	}
	renamed := distinctNames(names, cleanCurveName)
	if distinct := slices.Compact(slices.Sorted(maps.Values(renamed))); len(distinct) != len(names) {
		t.Errorf("%d names for %d curves: %q", len(distinct), len(names), distinct)
	}
	for name, to := range renamed {
		if len(to) > 250 || forbidden.MatchString(to) || path.Clean(to) != to || strings.HasPrefix(to, "/") || strings.HasPrefix(to, "..") {
			t.Errorf("%q becomes %q, which MLflow refuses", name, to)
		}
	}
	for name, want := range map[string]string{"loss": "loss", "recall@10": "recall_at_10", "error_age_30_": "error_age_30_"} {
		if renamed[name] != want {
			t.Errorf("%q becomes %q, want %q", name, renamed[name], want)
		}
	}
}
