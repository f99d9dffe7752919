package cli

import (
	"bytes"
	"fmt"
	"os"
	"regexp"
	"strconv"
	"strings"
	"text/template"

	"github.com/ringleader-dev/ringleader/job"
)

// FillJobTemplate returns a job file that it has parsed. subject names the job in errors.
func FillJobTemplate(source string, fields any, subject string) ([]byte, error) {
	var text bytes.Buffer
	form := template.Must(template.New("job").Funcs(template.FuncMap{"scalar": FormatScalar}).Parse(source))
	if err := form.Execute(&text, fields); err != nil {
		return nil, err
	}
	here, err := os.Getwd()
	if err != nil {
		return nil, err
	}
	if _, err := job.Parse(text.Bytes(), here); err != nil {
		return nil, fmt.Errorf("make a job of %s: %w", subject, err)
	}
	return text.Bytes(), nil
}

var plainScalar = regexp.MustCompile(`^[\w./][\w./-]*$`)

// FormatScalar returns a text as a value in YAML, whose quoted strings have the escapes of Go.
func FormatScalar(text string) string {
	if plainScalar.MatchString(text) && !strings.EqualFold(text, "null") {
		return text
	}
	return strconv.Quote(text)
}
