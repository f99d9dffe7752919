package jobinit

import (
	"bytes"
	"fmt"
	"regexp"
	"strings"
)

// settingOfLine matches a line of a template up to its comment. A quoted value may contain a #.
var settingOfLine = regexp.MustCompile(`^(?:"(?:\\.|[^"\\])*"|[^#"])*`)

// dropComments returns only the settings of a template, with a hint where to find the rest.
func dropComments(text []byte) []byte {
	short := []byte("# To see what these fields mean, and further ones, repeat job init with --full.\n")
	for line := range bytes.Lines(text) {
		switch setting := strings.TrimRight(string(settingOfLine.Find(line)), " \n"); setting {
		case "":
		case "what:":
			short = append(short, "\nwhat: # determines the weights\n"...)
		case "how:":
			short = append(short, "\nhow: # says where and how the job runs\n"...)
		default:
			short = fmt.Appendln(short, setting)
		}
	}
	return short
}
