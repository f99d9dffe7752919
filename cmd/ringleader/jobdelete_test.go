package main

import (
	"testing"
	"time"
)

func TestKeepEnded(t *testing.T) {
	for text, want := range map[string]time.Duration{"": 0, "90d": 90 * 24 * time.Hour, "12h": 12 * time.Hour, "30s": 30 * time.Second} {
		if got, err := parseKeepEnded(text); got != want || err != nil {
			t.Errorf("%q: %v, error %v; want %v", text, got, err, want)
		}
	}
	for _, text := range []string{"90", "3m", "0d", "-1d", "d", "1.5d", "999999d"} {
		if got, err := parseKeepEnded(text); err == nil {
			t.Errorf("%q: %v; want an error", text, got)
		}
	}
}
