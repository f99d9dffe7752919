package serving

import (
	"bytes"
	"context"
	"fmt"
	"io"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/safetensors"
	"github.com/ringleader-dev/ringleader/recommender/scoring"
)

const termsFile = "terms.safetensors"

// makeTerms writes what the terms of the score know about items as of the generation. It returns no
// file if the towers score alone.
func (x *export) makeTerms(ctx context.Context) ([]checkpoints.FileInfo, error) {
	if x.Terms == nil {
		return nil, nil
	}
	info, err := x.storeFile(ctx, termsFile, func(w io.Writer) error { return writeCatalogue(w, x.Catalogue.For(x.Terms)) })
	return []checkpoints.FileInfo{info}, err
}

func writeCatalogue(w io.Writer, c *scoring.Catalogue) error {
	next, related := len(c.Next.Items), len(c.Related.Items)
	f, err := safetensors.NewFile(map[string]string{"format": "pt"},
		safetensors.Tensor{Name: "trends", Shape: []int{len(c.Trends)}, Data: toFloat32s(c.Trends)},
		safetensors.Tensor{Name: "next_items", Shape: []int{next}, Data: toInt64s(c.Next.Items)},
		safetensors.Tensor{Name: "next_weights", Shape: []int{next, next}, Data: toFloat32s(c.Next.Weights)},
		safetensors.Tensor{Name: "next_repeat", Shape: []int{1}, Data: toFloat32s([]float64{c.Next.Repeat})},
		safetensors.Tensor{Name: "related_items", Shape: []int{related}, Data: toInt64s(c.Related.Items)},
		safetensors.Tensor{Name: "related_weights", Shape: []int{related, related}, Data: toFloat32s(c.Related.Weights)})
	if err != nil {
		return err
	}
	_, err = f.WriteTo(w)
	return err
}

// readCatalogue reads the file of writeCatalogue.
func readCatalogue(file *bytes.Reader) (*scoring.Catalogue, error) {
	r, err := safetensors.NewReader(file, file.Size())
	if err != nil {
		return nil, err
	}
	numbers, items := map[string][]float64{}, map[string][]int32{}
	for _, e := range r.Entries() {
		if e.Type == safetensors.I64 {
			x := make(safetensors.Int64s, e.Len())
			err = r.Read(x)
			items[e.Name] = convert[int32](x)
		} else {
			x := make(safetensors.Float32s, e.Len())
			err = r.Read(x)
			numbers[e.Name] = convert[float64](x)
		}
		if err != nil {
			return nil, err
		}
	}
	if n := len(numbers["next_repeat"]); n != 1 {
		return nil, fmt.Errorf("next_repeat has %d numbers: want 1", n)
	}
	return &scoring.Catalogue{
		Trends:  numbers["trends"],
		Next:    &scoring.NextWindow{Items: items["next_items"], Weights: numbers["next_weights"], Repeat: numbers["next_repeat"][0]},
		Related: &scoring.Related{Items: items["related_items"], Weights: numbers["related_weights"]},
	}, nil
}

func toFloat32s(x []float64) safetensors.Float32s { return convert[float32](x) }
func toInt64s(x []int32) safetensors.Int64s       { return convert[int64](x) }

func convert[To, From int32 | int64 | float32 | float64](x []From) []To {
	y := make([]To, len(x))
	for i := range x {
		y[i] = To(x[i])
	}
	return y
}
