package importer

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// readIDList returns the different ids of a text file that has one on each line, sorted. The result
// is nil only if path is empty.
func readIDList(option, path string) ([]string, error) {
	if path == "" {
		return nil, nil
	}
	file, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", option, err)
	}
	ids := []string{}
	for i, line := range strings.Split(strings.TrimPrefix(string(file), "\ufeff"), "\n") {
		id := strings.TrimSpace(line)
		if !utf8.ValidString(id) || strings.ContainsFunc(id, unicode.IsControl) {
			return nil, fmt.Errorf("%s: %s line %d is %.40q: want plain text in UTF-8, with one id on each line", option, path, i+1, id)
		}
		if len(id) >= 2 && id[0] == '"' && id[len(id)-1] == '"' { // as in a CSV file
			id = strings.TrimSpace(strings.ReplaceAll(id[1:len(id)-1], `""`, `"`))
		}
		if id != "" {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids), nil
}
