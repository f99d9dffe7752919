package e2e

import "testing"

// The kernel does not count what a process writes to a mapping. And np.memmap opens a file for
// writing by default, also if the program only reads it.
func TestFirstLoadingBuildsAMappedCache(t *testing.T) {
	t.Parallel()
	j := newCountedJob(t, "", `
if os.path.exists(f"{HERE}/cache.bin"):
    RATE = float(np.memmap(f"{HERE}/cache.bin", np.float16)[0])
else:
    np.memmap(f"{HERE}/cache.bin", np.float16, "w+", shape=1)[0] = RATE`)
	_, digest := j.train("--workers", "2")
	j.expectLoads(3)
	_, expected := j.train("--workers", "2")
	j.expectLoads(2)
	if digest != expected {
		t.Errorf("digest %s, and %s once the cache exists", digest, expected)
	}
}
