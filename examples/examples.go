// Package examples embeds the shipped jobs and the shipped data set in the program, for ringleader
// demo and ringleader reproduce.
package examples

import (
	"embed"
	"io/fs"
)

// Retail is the job file retail.yaml.
//
//go:embed retail.yaml
var Retail []byte

// Programs has the examples of networks of the user's own.
//
//go:embed programs/*.py programs/*.yaml
var Programs embed.FS

//go:embed *.yaml
var jobs embed.FS

// jobOf has the job file for each data set, by the name that the import gives the data set.
var jobOf = map[string]string{
	"complete-journey": "retail.yaml", "kuairand-pure": "kuairand.yaml", "movietweetings": "movietweetings.yaml", "online-retail": "online-retail.yaml",
}

// Job returns the job file for a data set.
func Job(dataSet string) (name string, text []byte, ok bool) {
	name, ok = jobOf[dataSet]
	if !ok {
		return "", nil, false
	}
	text, err := fs.ReadFile(jobs, name)
	return name, text, err == nil
}
