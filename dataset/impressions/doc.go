// Package impressions stores the items that were shown to users, and turns them into a ranker's
// inputs.
//
// # Writing
//
// Write adds impressions to a data set. It stores them by day (see dataset.Archive), and rewrites
// only the days that change. Beside each day it stores how often each item and user was shown in
// each hour, a vector for each user, and a summary from which encodings are fitted.
//
// # Reading
//
// Open returns the Log of a data set, which loads the requests and the counts of some users. A
// Packer turns a Page into a Batch by a ranker's dataset.Encoding. A server calls it with the pages
// of its clients. A Reader calls it with stored requests, for the evaluation and for the Sampler of
// a training. So all three give a ranker the same inputs for the same request.
//
// Data sets of versions 2 and 4 have their impressions in other files. Only former.go knows these.
package impressions
