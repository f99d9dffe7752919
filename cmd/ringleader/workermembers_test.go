package main

import (
	"log/slog"
	"slices"
	"testing"
)

func TestLearnedCoordinatorsBelongToTheFlag(t *testing.T) {
	dir := t.TempDir()
	log := slog.New(slog.DiscardHandler)
	_, remember := recallCoordinators(dir, []string{"a:1", "b:1"}, log)
	remember([]string{"c:1"})
	for _, start := range []struct{ flag, want []string }{
		{[]string{"b:1", "a:1"}, []string{"c:1"}},
		{[]string{"a:1"}, nil},
		{[]string{"a:1", "b:1"}, nil},
	} {
		if got, _ := recallCoordinators(dir, start.flag, log); !slices.Equal(got, start.want) {
			t.Errorf("--coordinators %v: recalled %v; want %v", start.flag, got, start.want)
		}
	}
}
