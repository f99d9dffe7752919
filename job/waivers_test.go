package job

import "testing"

func TestOnlyTheTrainersWaiversAreInTheDigest(t *testing.T) {
	digest := func(waive string) any {
		t.Helper()
		s, err := Parse([]byte("what: {steps: 1, program: {file: a.py, nproc: 1, shuffle: all, waive: "+waive+"}}"), "/")
		if err != nil {
			t.Fatal(err)
		}
		return s.What.Digest()
	}
	if digest("[]") != digest("[file:a.json]") || digest("[precision]") != digest("[file:a.json, precision]") {
		t.Error("the waiver of an objection changes the digest")
	}
	if digest("[]") == digest("[precision]") {
		t.Error("the waiver of a trainer's argument leaves the digest as it is")
	}
}
