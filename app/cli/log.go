package cli

import (
	"fmt"
	"io"
	"log/slog"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/ringleader-dev/ringleader/internal/daemonlog"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/printable"
)

// LogFormat is the value of --log-format, of the processes that have a log.
type LogFormat string

// Values of --log-format.
const (
	LogText LogFormat = "text"
	LogJSON LogFormat = "json"
)

// AddLogFormat adds the flag --log-format. Its check runs before the command.
func AddLogFormat(cmd *cobra.Command, format *LogFormat) {
	cmd.Flags().StringVar((*string)(format), "log-format", string(LogText), "FORMAT: format of the log on standard error: text, or json with an object on each line")
	cmd.PreRunE = func(*cobra.Command, []string) error {
		if *format != LogText && *format != LogJSON {
			return exitcode.With(exitcode.Usage, fmt.Errorf("--log-format %q: allowed: %s, %s", *format, LogText, LogJSON))
		}
		return nil
	}
}

// NewDaemonLog returns the log of a coordinator, worker or server. The process survives the end of
// the log's reader.
func (f LogFormat) NewDaemonLog(stderr io.Writer) *slog.Logger {
	signal.Ignore(syscall.SIGPIPE)
	if f == LogJSON {
		return daemonlog.NewJSON(&printable.Writer{To: stderr})
	}
	return daemonlog.New(stderr)
}
