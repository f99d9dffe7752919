package pyproc

import "github.com/ringleader-dev/ringleader/job"

// These requests choose the parts of a stream: see core/streammessages.py. A fork answers the
// survey and the recount, and the interpreter the others.

// Stream is the part of an OpenRequest that only a stream has.
type Stream struct {
	Order     StreamOrder `json:"options"`
	Secrets   []string    `json:"secrets"`   // the variables whose values no name may have
	Continues bool        `json:"continues"` // an earlier job has trained, so there may be no parts
	Apart     bool        `json:"apart"`     // dataset runs in a process of its own
}

// StreamOrder has the fields of parts.Order.
type StreamOrder struct {
	Seed     uint64 `json:"seed"`
	Shards   int    `json:"shards"`
	Batch    int    `json:"batch"`
	Block    int    `json:"block"`
	Epochs   int64  `json:"epochs"`
	Columns  bool   `json:"columns"`
	Shuffled bool   `json:"shuffled"`
	Compared bool   `json:"compared"`
}

// ListPartsRequest lists what dataset has returned.
type ListPartsRequest struct {
	Folders bool `json:"folders"` // the answer must count the files in folders
}

// FindPartsRequest looks for parts in that list by their digest.
type FindPartsRequest struct {
	Count  int    `json:"count"`
	Digest string `json:"digest"` // its beginning
}

// ChoosePartsRequest names the parts of the job. Later forks have them.
type ChoosePartsRequest struct {
	Listed    []int             `json:"listed"` // their places in the list
	Inherited []InheritedPart   `json:"inherited"`
	Digest    string            `json:"digest"` // empty: that of the parts as they are now
	Form      map[string]string `json:"form"`
	Sampled   []string          `json:"sampled"`
}

// InheritedPart says what earlier jobs have trained of a part.
type InheritedPart struct {
	Part   int       `json:"part"`
	Passes int64     `json:"passes"`
	Begun  []Reading `json:"begun"`
}

// Reading is a pass over a part that an earlier job has begun: see parts.Reading.
type Reading struct {
	Order  StreamOrder `json:"options"`
	Digest string      `json:"digest"`
	Spot
	Hash int64 `json:"hash"`
}

// Spot is an offset in one pass over a part.
type Spot struct {
	Part   int   `json:"part"`
	Pass   int64 `json:"pass"`
	Offset int64 `json:"offset"`
}

// SurveyRequest reads some examples: see data/survey.py.
type SurveyRequest struct {
	Sampled []int  `json:"sampled"` // parts
	Seeds   []int  `json:"seeds"`   // for each of them; nil: its place
	Spots   []Spot `json:"spots"`
	Ends    bool   `json:"ends"` // the answer must have the empty shards
}

// RecountRequest reads a part with its earlier and its present values: see data/recount.py.
type RecountRequest struct {
	Place  int            `json:"place"` // in the listing
	Fields []EarlierField `json:"fields"`
	Config job.Values     `json:"config"` // the earlier one
}

// EarlierField is a parts.EarlierField.
type EarlierField struct {
	Label  string `json:"label"`
	Value  string `json:"value"`
	IsText bool   `json:"text"`
	IsSame bool   `json:"same"`
}

func (ListPartsRequest) Op() string   { return "list_parts" }
func (FindPartsRequest) Op() string   { return "find_parts" }
func (ChoosePartsRequest) Op() string { return "choose_parts" }
func (SurveyRequest) Op() string      { return "survey" }
func (RecountRequest) Op() string     { return "recount" }
