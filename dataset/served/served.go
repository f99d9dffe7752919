// Package served is the log in which servers record the pages that they have answered, and the
// actions that clients have posted. Rankers train on it, and experiments are judged by it.
//
// A log is a folder or a place on S3, which any number of servers share:
//
//	pages/DATE/HOUR-SERVER-NUMBER.parquet     a row for each item of an answer
//	actions/DATE/HOUR-SERVER-NUMBER.parquet   a row for each posted action
//	status/SERVER.json                        the Status of each writer
//
// A file of a table has rows of one hour (UTC), and never changes. docs/reference/experiments.md
// describes the columns. Writer writes the log, and package join reads it.
package served

import (
	"context"
	"fmt"
	"regexp"
	"time"

	"github.com/ringleader-dev/ringleader/checkpoints"
)

// The folders of the two tables, and of the status files.
const (
	PagesDir   = "pages"
	ActionsDir = "actions"
	StatusDir  = "status"
)

// A feature has a column for its numbers and one for its texts, so that a column has the same type
// in all files. Its name follows these prefixes, in small letters.
const (
	NumberPrefix = "number_"
	TextPrefix   = "text_"
)

// NullSeparator is between the names in the column null_features. No name has a control character.
const NullSeparator = "\n"

// Page is a successful answer.
type Page struct {
	Request, Surface string
	User             string // empty: the request has none
	TimeMS           int64
	// Experiment and Shares are the server's settings. Shares is empty if the request has named its
	// arm, or has no user, since chance has then not chosen the arm.
	Experiment, Shares, Arm string
	Policies                string // of all arms; empty if Shares is
	Model, Ranker           string // digests of the states; empty without such a model

	// FailedRequests counts the assigned requests of this arm that the server has accepted, and
	// then failed to answer, since its last such page.
	FailedRequests int64

	Items    []string // in the order of the answer
	Scores   []float64
	Features []NamedFeature // each with one value, or with one for each item
	// Placings says how each item has got its place. nil: all by their scores, without chance.
	Placings []Placing

	receipt
	lostRows int64 // that the server has dropped since its last page
}

// Placing says how an item has got its place.
type Placing struct {
	By string // ByPin or ByExploration; empty: its score
	// Probability is that of this choice for the place, given the choices for the places before it.
	Probability float64
}

// The values of Placing.By.
const (
	ByPin         = "pin"
	ByExploration = "exploration"
)

// receipt says when a writer has got a page or an action.
type receipt struct {
	sequence   int64 // counts both from 1, whatever the clock does
	receivedUS int64
}

// NamedFeature is a feature with its name in small letters.
type NamedFeature struct {
	Name string
	Feature
}

// Action is an action that a client has posted.
type Action struct {
	User, Item, Type, Surface string
	Request                   string // of the page on which it happened; may be empty
	TimeMS                    int64
	Duration                  float32
	Value                     float64 // such as the revenue; 0: none

	receipt
}

// File is a file of a log.
type File struct {
	Name string // in the store
	Dir  string // PagesDir or ActionsDir
	Date string
}

var fileName = regexp.MustCompile(`^(` + PagesDir + `|` + ActionsDir + `)/(\d{4}-\d\d-\d\d)/[^./_][^/]*\.parquet$`)

func nameFile(dir string, timeMS int64, server string, number int) string {
	return fmt.Sprintf("%s/%s-%s-%06d.parquet", dir, time.UnixMilli(timeMS).UTC().Format("2006-01-02/15"), server, number)
}

// ListFiles returns the files of a log.
func ListFiles(ctx context.Context, store checkpoints.Store) (files []File, _ error) {
	// A server writes actions before the pages of the same minute, so this order misses none.
	for _, dir := range []string{PagesDir, ActionsDir} {
		objects, err := store.List(ctx, dir+"/")
		if err != nil {
			return nil, err
		}
		for _, o := range objects {
			if parts := fileName.FindStringSubmatch(o.Name); parts != nil {
				files = append(files, File{Name: o.Name, Dir: dir, Date: parts[2]})
			}
		}
	}
	return files, nil
}
