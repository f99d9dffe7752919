package cli

import (
	"bytes"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
	"unicode/utf8"

	"golang.org/x/term"

	"github.com/ringleader-dev/ringleader/internal/printable"
)

// BufferedOutput collects text that will be written to a target.
type BufferedOutput struct {
	bytes.Buffer
	Target io.Writer
}

// TerminalWidth returns the columns of the terminal behind w, or 0 if w is no terminal.
func TerminalWidth(w io.Writer) int {
	if buffer, ok := w.(*BufferedOutput); ok {
		w = buffer.Target
	}
	if f, ok := printable.Unwrap(w).(interface{ Fd() uintptr }); ok {
		if width, _, err := term.GetSize(int(f.Fd())); err == nil {
			return width
		}
	}
	return 0
}

const columnGap = 2

// PrintFolded prints rows of equal length as a table. Columns beyond the width continue in further
// tables, which repeat the first column. The width 0 is no limit.
func PrintFolded(w io.Writer, rows [][]string, width int) error {
	widths := measureColumns(rows)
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

// printFitted prints a table within a width, and loses no cell. While the table is too wide, the
// minor columns leave it in their order. One whose cells are all equal is printed once below the
// table. The others follow each row on indented lines.
func printFitted(w io.Writer, rows [][]string, minor []string, width int) error {
	header := rows[0]
	widths := measureColumns(rows)
	used := -columnGap
	for _, n := range widths {
		used += n + columnGap
	}
	isUniform := func(column int) bool {
		return len(rows) < 2 || !slices.ContainsFunc(rows[2:], func(row []string) bool { return row[column] != rows[1][column] })
	}
	var common, own []int // the columns that have left
	for _, onlyUniform := range []bool{true, false} {
		for _, name := range minor {
			column := slices.Index(header, name)
			if column < 0 || used <= width || isUniform(column) != onlyUniform {
				continue
			}
			used -= widths[column] + columnGap
			if onlyUniform && len(rows) > 2 {
				common = append(common, column)
			} else {
				own = append(own, column)
			}
		}
	}
	var text strings.Builder
	for i, row := range rows {
		line := ""
		for column, cell := range row {
			if !slices.Contains(common, column) && !slices.Contains(own, column) {
				line += fmt.Sprintf("%-*s", widths[column]+columnGap, cell)
			}
		}
		text.WriteString(strings.TrimRight(line, " ") + "\n")
		if i > 0 {
			text.WriteString(describeCells(" ", header, row, own, width))
		}
	}
	text.WriteString(describeCells("in all rows:", header, rows[len(rows)-1], common, width))
	_, err := io.WriteString(w, text.String())
	return err
}

// describeCells returns the cells of a row that are not empty, each after its column's name, in
// lines of at most a width.
func describeCells(prefix string, header, row []string, columns []int, width int) string {
	var cells []string
	for _, column := range slices.Sorted(slices.Values(columns)) {
		if cell := row[column]; cell != "" && cell != "-" {
			cells = append(cells, strings.ToLower(header[column])+": "+cell)
		}
	}
	if len(cells) == 0 {
		return ""
	}
	text := ""
	line := prefix
	for word := range strings.FieldsSeq(strings.Join(cells, ", ")) {
		if utf8.RuneCountInString(line+" "+word) > width {
			text += line + "\n"
			line = " "
		}
		line += " " + word
	}
	return text + line + "\n"
}

func measureColumns(rows [][]string) []int {
	widths := make([]int, len(rows[0]))
	for _, row := range rows {
		for i, cell := range row {
			widths[i] = max(widths[i], utf8.RuneCountInString(cell))
		}
	}
	return widths
}
