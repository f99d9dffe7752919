package server

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"reflect"
	"testing"
)

// Clients in Go decode answers into the same types with the standard library, so both encoders must
// agree on which fields an answer has.
func TestAnswersAreWrittenAsByTheStandardLibrary(t *testing.T) {
	item := Recommendation{
		Item: "<a>\u2028\xff", Score: 1e-9, Text: `"`, Had: 1, FoundAt: 2, Because: []Reason{{}},
		Labels: Labels{{"buy", 0}, {"click", .25}},
	}
	full := Response{
		Items: []Recommendation{item, {}, {Because: []Reason{}, Labels: Labels{}}}, Actions: 1, Unknown: []string{""}, Popular: true,
		Step: 3, State: "s", RankerStep: 4, DefaultFeatures: []string{}, RecentActionsMissing: true, Request: "r",
	}
	for _, answer := range []any{&full, &Response{Items: []Recommendation{}}, &ActionsResponse{}} {
		recorder := httptest.NewRecorder()
		writeJSON(recorder, http.StatusOK, answer)
		text, err := json.Marshal(answer)
		var got, want any
		if err != nil || json.Unmarshal(text, &want) != nil || json.Unmarshal(recorder.Body.Bytes(), &got) != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("error %v, answer\n got %s\nwant %s", err, recorder.Body, text)
		}
	}
	var labels Labels
	if err := json.Unmarshal([]byte(`{"click":0.25,"buy":0}`), &labels); err != nil || !reflect.DeepEqual(labels, item.Labels) {
		t.Errorf("labels %v and error %v, want %v", labels, err, item.Labels)
	}
}
