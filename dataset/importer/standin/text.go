package standin

import (
	"math"
	"strings"
	"unicode"

	"github.com/cespare/xxhash/v2"
)

// term is the word, or pair of words, of a column.
type term struct {
	hash uint64
	idf  float64
}

// tfidfMatrix returns a matrix with a row for each text, and a column for each word or pair of
// neighbouring words that at least two texts have. The values are (1 + log tf) * idf with idf = 1 +
// log((1+n)/(1+df)), and rows have length 1.
func tfidfMatrix(texts []string) (*sparse, []term) {
	column := map[string]int32{}
	counts := make([]map[int32]int, len(texts))
	order := make([][]int32, len(texts))
	var df []int
	var hashes []uint64
	for i, text := range texts {
		counts[i] = map[int32]int{}
		for _, gram := range wordsAndPairs(text) {
			c, ok := column[gram]
			if !ok {
				c = int32(len(df))
				column[gram] = c
				df, hashes = append(df, 0), append(hashes, xxhash.Sum64String(gram))
			}
			if counts[i][c] == 0 {
				df[c]++
				order[i] = append(order[i], c)
			}
			counts[i][c]++
		}
	}
	place := make([]int32, len(df))
	var terms []term
	for c, n := range df {
		place[c] = -1
		if n >= 2 {
			place[c] = int32(len(terms))
			terms = append(terms, term{hashes[c], 1 + math.Log(float64(1+len(texts))/float64(1+n))})
		}
	}
	m := newSparse(len(terms))
	for i := range texts {
		start := len(m.value)
		var squares float64
		for _, c := range order[i] {
			if place[c] < 0 {
				continue
			}
			x := (1 + math.Log(float64(counts[i][c]))) * terms[place[c]].idf
			squares += x * x
			m.column, m.value = append(m.column, place[c]), append(m.value, float32(x))
		}
		for k := start; k < len(m.value); k++ {
			m.value[k] = float32(float64(m.value[k]) / math.Sqrt(squares))
		}
		m.endRow()
	}
	return m, terms
}

// wordsAndPairs returns a text's words, in lower case, and its pairs of neighbouring words.
func wordsAndPairs(text string) []string {
	words := strings.FieldsFunc(strings.ToLower(text), func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) && r != '_' })
	out := words
	for i := 1; i < len(words); i++ {
		out = append(out, words[i-1]+" "+words[i])
	}
	return out
}
