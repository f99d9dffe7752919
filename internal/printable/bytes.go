package printable

import "fmt"

// Bytes returns a size in its largest unit: 512 bytes, 1.5 KiB, 20.0 GiB.
func Bytes(n int64) string {
	for i, unit := range []string{"TiB", "GiB", "MiB", "KiB"} {
		if size := int64(1) << (40 - 10*i); n >= size {
			return fmt.Sprintf("%.1f %s", float64(n)/float64(size), unit)
		}
	}
	return fmt.Sprint(n, " bytes")
}
