package standin

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"

	"github.com/cespare/xxhash/v2"
	"gonum.org/v1/gonum/floats"

	"github.com/ringleader-dev/ringleader/checkpoints/safetensors"
)

// mostWords limits the size of Words to 32 MB. Rarer words weigh little in the first directions.
const mostWords = 1 << 17

// Words is the projection from a text to the text columns of the vectors, for items that come after
// the import. With the tf-idf matrix A ~ U S V', the columns of a text x are x V: "folding in"
// (Deerwester et al., "Indexing by latent semantic analysis", 1990).
type Words struct {
	hash []uint64  // of each word or pair of words, ascending
	rows []float32 // len(hash) x textDim: the word's row of V, times its idf
}

// fitText returns the text columns of the items, U S, and the projection that continues them. Both
// are nil if no two texts have a word in common.
func fitText(ctx context.Context, texts []string) (*dense, *Words, error) {
	a, terms := tfidfMatrix(texts)
	if len(a.column) == 0 {
		return nil, nil, nil
	}
	us, err := truncatedSVD(ctx, a, textDim, func(s float64) float64 { return s })
	if err != nil {
		return nil, nil, fmt.Errorf("text: %w", err)
	}
	squares := make([]float64, textDim) // S^2
	for i := range us.rows {
		for c, x := range us.row(i) {
			squares[c] += x * x
		}
	}
	v := a.transpose().multiply(us) // V S^2
	order := make([]int, len(terms))
	for c := range order {
		order[c] = c
	}
	slices.SortStableFunc(order, func(x, y int) int { return cmp.Compare(terms[x].idf, terms[y].idf) })
	order = order[:min(len(order), mostWords)]
	slices.SortStableFunc(order, func(x, y int) int { return cmp.Compare(terms[x].hash, terms[y].hash) })
	w := &Words{}
	for _, t := range order {
		w.hash = append(w.hash, terms[t].hash)
		for c, x := range v.row(t) {
			if squares[c] <= 1e-9*squares[0] { // the texts have fewer directions
				x = 0
			}
			w.rows = append(w.rows, float32(terms[t].idf*x/max(squares[c], 1e-300)))
		}
	}
	return us, w, nil
}

// project returns the text columns of a text, of length 1. They are 0 if it has no known word.
func (w *Words) project(text string) []float64 {
	sum, grams := make([]float64, textDim), wordsAndPairs(text)
	slices.Sort(grams)
	for i := 0; i < len(grams); {
		count := 1
		for i+count < len(grams) && grams[i+count] == grams[i] {
			count++
		}
		if r, ok := slices.BinarySearch(w.hash, xxhash.Sum64String(grams[i])); ok {
			for c, x := range w.rows[r*textDim:][:textDim] {
				sum[c] += (1 + math.Log(float64(count))) * float64(x)
			}
		}
		i += count
	}
	normalise(sum)
	return sum
}

// normalise scales a vector to length 1, and tells whether it is not 0.
func normalise(x []float64) bool {
	norm := math.Sqrt(floats.Dot(x, x))
	if norm > 0 {
		floats.Scale(1/norm, x)
	}
	return norm > 0
}

// WriteTo writes the projection as a safetensors file with the tensors "hash" and "rows".
func (w *Words) WriteTo(to io.Writer) (int64, error) {
	f, err := safetensors.NewFile(nil,
		safetensors.Tensor{Name: "hash", Shape: []int{len(w.hash)}, Data: safetensors.Uint64s(w.hash)},
		safetensors.Tensor{Name: "rows", Shape: []int{len(w.hash), textDim}, Data: safetensors.Float32s(w.rows)})
	if err != nil {
		return 0, err
	}
	return f.WriteTo(to)
}

// ReadWords reads what WriteTo has written.
func ReadWords(file []byte) (*Words, error) {
	r, err := safetensors.NewReader(bytes.NewReader(file), int64(len(file)))
	if err != nil {
		return nil, fmt.Errorf("read words: %w", err)
	}
	if len(r.Entries()) != 2 {
		return nil, fmt.Errorf("read words: %d tensors, want 2", len(r.Entries()))
	}
	n := min(r.Entries()[0].Len(), mostWords)
	w := &Words{make([]uint64, n), make([]float32, n*textDim)}
	if err := errors.Join(r.Read(safetensors.Uint64s(w.hash)), r.Read(safetensors.Float32s(w.rows))); err != nil {
		return nil, fmt.Errorf("read words: %w", err)
	}
	return w, nil
}
