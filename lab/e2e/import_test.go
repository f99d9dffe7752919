package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/parquet-go/parquet-go"
)

// purchase is a row of a log.
type purchase struct {
	Customer string    `parquet:"customer"`
	At       time.Time `parquet:"ts,timestamp(microsecond)"`
	Product  string    `parquet:"sku"`
}

// purchases returns 20 purchases of each of 60 customers in 40 days. Customers have UUIDs.
func purchases() (out []purchase) {
	for user := range 60 {
		for k := range 20 {
			at := time.Date(2024, 2, 1, 0, user, 0, 0, time.UTC).AddDate(0, 0, 2*k)
			out = append(out, purchase{fmt.Sprintf("550E8400-E29B-41D4-A716-4466554400%02d", user), at, fmt.Sprintf("%03d", (user*(k+1)+k)%30)})
		}
	}
	return out
}

func writeText(t *testing.T, path string, line func(purchase) string) string {
	t.Helper()
	var b strings.Builder
	for _, p := range purchases() {
		b.WriteString(line(p) + "\n")
	}
	noError(t, os.WriteFile(path, []byte(b.String()), 0o644))
	return path
}

// writeSparkFolder writes a folder as Spark does: partitions, a mark of success and checksums.
func writeSparkFolder(t *testing.T, dir string) string {
	t.Helper()
	all := purchases()
	for i, part := range [][]purchase{all[:500], all[500:]} {
		folder := filepath.Join(dir, fmt.Sprintf("shop=%d", i))
		noError(t, os.MkdirAll(folder, 0o755))
		noError(t, parquet.WriteFile(filepath.Join(folder, "part-00000.c000.snappy.parquet"), part, parquet.Compression(&parquet.Snappy)))
		noError(t, os.WriteFile(filepath.Join(folder, ".part-00000.c000.snappy.parquet.crc"), []byte("crc"), 0o644))
	}
	noError(t, os.WriteFile(filepath.Join(dir, "_SUCCESS"), nil, 0o644))
	return dir
}

// TestFromLogToEvaluation goes the way of README.md with three kinds of logs: import, default job,
// training, evaluation. The logs have the same rows, so the data sets are equal.
func TestFromLogToEvaluation(t *testing.T) {
	dir := t.TempDir()
	job := filepath.Join(dir, "job.yaml")
	noError(t, os.WriteFile(job, []byte(mustRun(t, "job", "init")), 0o644))
	header := "customer,ts,sku\n"
	csv := writeText(t, filepath.Join(dir, "us.csv"), func(p purchase) string {
		row := p.Customer + "," + p.At.Format("1/2/2006 3:04 PM") + "," + p.Product
		row, header = header+row, ""
		return row
	})
	lines := writeText(t, filepath.Join(dir, "log.jsonl"), func(p purchase) string {
		return fmt.Sprintf(`{"customer":%q,"ts":%d,"sku":%q}`, p.Customer, p.At.UnixMilli(), p.Product)
	})
	var digest string
	for name, source := range map[string]string{"csv": csv, "spark": writeSparkFolder(t, filepath.Join(dir, "spark")), "json": lines} {
		data, run := filepath.Join(dir, name+"-data"), filepath.Join(dir, name+"-run")
		said := mustRun(t, "data", "import", source, "--out", data, "--user", "customer", "--time", "ts", "--item", "sku", "--holdout", "0.3")
		_, found, _ := strings.Cut(said, "content digest ")
		if digest == "" {
			digest = found
		}
		if found != digest || found == "" {
			t.Errorf("%s: digest %s, want %s", name, found, digest)
		}
		mustRun(t, "local", "--job", job, "--dir", run, "--set", "what.data="+data, "--set", "what.steps=2")
		if report := mustRun(t, "evaluate", "--checkpoint", run, "--data", data); !strings.Contains(report, "\nmodel ") {
			t.Errorf("%s: report\n%s", name, report)
		}
	}
}
