package server

import (
	"maps"
	"slices"

	"encoding/json/jsontext"
	"encoding/json/v2"
)

// Label is the probability that a user does something with an item.
type Label struct {
	Name        string
	Probability float64
}

// Labels is an object in JSON. As a list, the labels of all items of an answer can share one
// allocation, while a map for each item costs a large part of a request.
type Labels []Label

// ByName returns nil if there are no labels.
func (l Labels) ByName() map[string]float64 {
	if len(l) == 0 {
		return nil
	}
	byName := make(map[string]float64, len(l))
	for _, label := range l {
		byName[label.Name] = label.Probability
	}
	return byName
}

// MarshalJSONTo implements json.MarshalerTo.
func (l Labels) MarshalJSONTo(e *jsontext.Encoder) error {
	// After a failed write, the object's end fails too.
	_ = e.WriteToken(jsontext.BeginObject)
	for _, label := range l {
		_ = e.WriteToken(jsontext.String(label.Name))
		_ = e.WriteToken(jsontext.Float(label.Probability))
	}
	return e.WriteToken(jsontext.EndObject)
}

// MarshalJSON implements the standard library's json.Marshaler.
func (l Labels) MarshalJSON() ([]byte, error) { return json.Marshal(l, answerOptions) }

// UnmarshalJSON implements json.Unmarshaler. It sorts the labels by name.
func (l *Labels) UnmarshalJSON(text []byte) error {
	var byName map[string]float64
	err := json.Unmarshal(text, &byName)
	*l = nil
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		*l = append(*l, Label{name, byName[name]})
	}
	return err
}
