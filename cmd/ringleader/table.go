package main

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
	"unicode/utf8"

	"golang.org/x/term"

	"github.com/ringleader-dev/ringleader/internal/printable"
)

// terminalWidth returns the columns of the terminal behind w, or 0 if w is no terminal.
func terminalWidth(w io.Writer) int {
	if f, ok := printable.Unwrap(w).(interface{ Fd() uintptr }); ok {
		if width, _, err := term.GetSize(int(f.Fd())); err == nil {
			return width
		}
	}
	return 0
}

const columnGap = 2

// printFolded prints rows of equal length as a table. Columns beyond the width continue in further
// tables, which repeat the first column. The width 0 is no limit.
func printFolded(w io.Writer, rows [][]string, width int) error {
	widths := make([]int, len(rows[0]))
	for _, row := range rows {
		for i, cell := range row {
			widths[i] = max(widths[i], utf8.RuneCountInString(cell))
		}
	}
	t := tabwriter.NewWriter(w, 0, 4, columnGap, ' ', 0)
	for from, to := 1, 1; from < len(widths); from = to {
		for used := widths[0]; to < len(widths); to++ {
			if used += columnGap + widths[to]; used > width && width > 0 && to > from {
				break
			}
		}
		if from > 1 {
			fmt.Fprintln(t)
		}
		for _, row := range rows {
			fmt.Fprintln(t, strings.Join(slices.Concat(row[:1], row[from:to]), "\t"))
		}
	}
	return t.Flush()
}
