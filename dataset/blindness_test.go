package dataset

import (
	"strings"
	"testing"
)

// A ranker learns from a feature whose only variation is that it is sometimes missing.
func TestOnlyConstantFeaturesAreBlind(t *testing.T) {
	e := &FeatureEncoding{
		Numbers: []NumberFeature{
			{Feature: Feature{Name: "sale"}, Edges: []float32{1}}, {Feature: Feature{Name: "tax"}, Edges: []float32{7}}, {Feature: Feature{Name: "stock"}},
		},
		Categories: []CategoryFeature{
			{Feature: Feature{Name: "coupon"}, Values: []string{""}}, {Feature: Feature{Name: "shelf"}, Values: []string{""}},
			{Feature: Feature{Name: "country"}, Values: []string{"fr"}},
		},
	}
	got := e.DescribeBlindness(&Coverage{Missing: []byte{0b101}, Rows: []byte{0b01_01_11}})
	want := "impressions tax has only the value 7, stock has no value, no value of shelf occurs 200 times, country has only one value;"
	if !strings.Contains(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
