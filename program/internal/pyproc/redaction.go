package pyproc

import (
	"bytes"
	"encoding/json"
	"slices"

	"github.com/ringleader-dev/ringleader/internal/objection"
	"github.com/ringleader-dev/ringleader/internal/printable"
)

// textFields are the fields of answers that have text for people, or lists of such texts.
var textFields = []string{"error", "files", "how", "notes", "objections", "spoiled", "threads"}

// hideInAnswer returns an answer of Python without secrets and credentials in its texts. The other
// fields keep their bytes, because some become a part of the state as they are.
func hideInAnswer(r *printable.Redactor, answer []byte) []byte {
	hasField := func(name string) bool { return bytes.Contains(answer, []byte(`"`+name+`"`)) }
	if !slices.ContainsFunc(textFields, hasField) && !hasField("sample") {
		return answer
	}
	var hidden []byte
	fields, copied := json.NewDecoder(bytes.NewReader(answer)), 0
	for _, err := fields.Token(); err == nil && fields.More(); {
		var value json.RawMessage
		token, _ := fields.Token() // Decode fails too
		name, _ := token.(string)
		hide := func(text string) string { return printable.HideCredentials(r.Hide(text)) }
		if name == "sample" {
			hide = r.HideInSample
		}
		if err = fields.Decode(&value); err == nil && (name == "sample" || slices.Contains(textFields, name)) {
			end := int(fields.InputOffset())
			hidden, copied = slices.Concat(hidden, answer[copied:end-len(value)], hideInValue(value, hide)), end
		}
	}
	return append(hidden, answer[copied:]...)
}

// hideInValue changes a text, or a list of texts or objections in JSON. It returns other values as
// they are.
func hideInValue(value []byte, hide func(string) string) []byte {
	var text string
	var texts []string
	var objections []objection.Objection
	if json.Unmarshal(value, &texts) == nil {
		for i := range texts {
			texts[i] = hide(texts[i])
		}
		value, _ = json.Marshal(texts)
	} else if json.Unmarshal(value, &objections) == nil {
		for i, o := range objections {
			objections[i] = objection.Objection{Name: hide(o.Name), Reason: hide(o.Reason), Remedy: hide(o.Remedy)}
		}
		value, _ = json.Marshal(objections)
	} else if json.Unmarshal(value, &text) == nil {
		value, _ = json.Marshal(hide(text))
	}
	return value
}
