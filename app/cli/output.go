package cli

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
	"time"

	"golang.org/x/term"

	"github.com/spf13/cobra"

	"github.com/ringleader-dev/ringleader/internal/atomicfile"
	"github.com/ringleader-dev/ringleader/internal/printable"
	"github.com/ringleader-dev/ringleader/internal/progress"
)

// NewDisplay returns a display of progress on w. On a terminal the display redraws its line.
func NewDisplay(w io.Writer) *progress.Display {
	w = printable.Unwrap(w) // the display moves the cursor, and cleans its texts itself
	f, ok := w.(interface{ Fd() uintptr })
	return progress.New(w, ok && term.IsTerminal(int(f.Fd())), time.Now)
}

// ShowStages shows the stages of a long command below its notes, until stop.
func ShowStages(cmd *cobra.Command) (show *progress.Display, stop func()) {
	show = NewDisplay(cmd.ErrOrStderr())
	ctx, stop := show.FollowStages(cmd.Context())
	cmd.SetContext(ctx)
	cmd.SetErr(&printable.Writer{To: show})
	return show, stop
}

// WriteJSON writes v to a file, or to stdout if the file is "-".
func WriteJSON(stdout io.Writer, file string, v any) error {
	b, err := json.MarshalIndent(v, "", "  ")
	if err != nil {
		return err
	}
	b = append(b, '\n')
	if file == "-" {
		_, err := stdout.Write(b)
		return err
	}
	if err := atomicfile.WriteFile(file, b, 0o666); err != nil {
		return fmt.Errorf("--json: %w", err)
	}
	return nil
}

// WriteHTML writes a page to the file that --html names.
func WriteHTML(file string, write func(io.Writer) error) error {
	var b bytes.Buffer
	if err := write(&b); err != nil {
		return err
	}
	if err := atomicfile.WriteFile(file, b.Bytes(), 0o666); err != nil {
		return fmt.Errorf("--html: %w", err)
	}
	return nil
}

// PrintList writes a line with a row of cells for each element, which tabs separate, or the whole
// list as JSON.
//
// On a terminal, a list that names its minor columns is fitted to the width: see printFitted.
func PrintList[T any](out io.Writer, asJSON bool, list []T, header string, row func(T) string, minor ...string) error {
	if asJSON {
		return WriteJSON(out, "-", list)
	}
	if width := TerminalWidth(out); width > 0 && len(minor) > 0 {
		rows := [][]string{strings.Split(header, "\t")}
		for _, x := range list {
			rows = append(rows, strings.SplitN(strings.ReplaceAll(row(x), "\n", `\n`), "\t", len(rows[0])))
		}
		return printFitted(out, rows, minor, width)
	}
	t := tabwriter.NewWriter(out, 0, 4, 2, ' ', 0)
	fmt.Fprintln(t, header)
	for _, x := range list {
		fmt.Fprintln(t, strings.ReplaceAll(row(x), "\n", `\n`))
	}
	return t.Flush()
}

// PrintValue writes a result as JSON, or else the formatted text.
func PrintValue(out io.Writer, asJSON bool, result any, format string, args ...any) error {
	if asJSON {
		return WriteJSON(out, "-", result)
	}
	_, err := fmt.Fprintf(out, format, args...)
	return err
}

// Fields is a result whose JSON has no type of its own.
type Fields = map[string]any

// WriteFailure writes the error of a command as JSON to a file, or to stdout if the file is "-". An
// empty file stands for no output.
func WriteFailure(stdout io.Writer, file string, failure error) error {
	if file == "" {
		return nil
	}
	return WriteJSON(stdout, file, map[string]string{"error": failure.Error()})
}

// WriteOutcome writes the report of a run as JSON to a file, also after a failure, and returns the
// failure. field is the report's field for it.
func WriteOutcome(stdout io.Writer, file string, report any, field *string, failure error) error {
	if failure != nil {
		*field = failure.Error()
	}
	if file == "" {
		return failure
	}
	return errors.Join(failure, WriteJSON(stdout, file, report))
}

// PrintReport is WriteResult for a report that prints itself.
func PrintReport(cmd *cobra.Command, jsonFile string, report interface{ Print(io.Writer) error }) error {
	return WriteResult(cmd, jsonFile, report, report.Print)
}

// ReportCommand completes a command that prints the report of measure.
func ReportCommand[O any, R interface{ Print(io.Writer) error }](cmd *cobra.Command, o *O, measure func(context.Context, O) (R, error)) *cobra.Command {
	var jsonFile string
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		report, err := measure(cmd.Context(), *o)
		if err != nil {
			return err
		}
		return PrintReport(cmd, jsonFile, report)
	}
	AddJSONFlag(cmd, &jsonFile)
	return cmd
}

// WriteResult writes a result as JSON to jsonFile, if that is set, and as text to standard output,
// unless the JSON went there. The text is printed even if the file cannot be written, because the
// result may have taken hours.
func WriteResult(cmd *cobra.Command, jsonFile string, result any, printText func(io.Writer) error) (err error) {
	if jsonFile != "" {
		err = WriteJSON(cmd.OutOrStdout(), jsonFile, result)
	}
	if jsonFile != "-" {
		err = errors.Join(err, printText(cmd.OutOrStdout()))
	}
	return err
}
