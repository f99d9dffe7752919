//go:build !lean

package examples

import "embed"

// CompleteJourney has the shipped purchases and products. Source and licence are in
// data/complete-journey/README.md.
//
//go:embed data/complete-journey/purchases.parquet data/complete-journey/products.parquet
var CompleteJourney embed.FS
