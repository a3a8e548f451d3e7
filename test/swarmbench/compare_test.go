package main

import (
	"strings"
	"testing"
)

func TestEachFigureIsComparedWithEachPeer(t *testing.T) {
	t.Parallel()
	var s comparison
	for _, output := range []string{"swarmd version 0.4.0+abc\n", "Docker version 29.7.2, build abc\n", "swarmd version 0.3.0+unknown\n"} {
		s.sides = append(s.sides, side{version: shortVersion(output)})
	}
	got := s.againstPeers([][]result{{{Value: 100}, {Value: 300}}, {{Value: 200}, {Value: 100}}, {{Value: 400}, {Value: 150}}})
	want := []string{
		"0.50 × baseline 200 of Docker 29.7.2", "0.25 × baseline 400 of swarmd 0.3.0",
		"3.00 × baseline 100 of Docker 29.7.2", "2.00 × baseline 150 of swarmd 0.3.0",
	}
	if len(got) != len(want) {
		t.Fatalf("got %v, want %q", got, want)
	}
	for i, r := range got {
		if !strings.HasSuffix(r.String(), want[i]) {
			t.Errorf("got %q, want it to end in %q", r, want[i])
		}
	}
}
