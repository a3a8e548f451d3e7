package life

import (
	"slices"
	"testing"
	"time"
)

func TestOneWriter(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		file string
		ok   bool
	}{
		"empty":                {"", true},
		"one after another":    {"1 a\n2 a\n3 b\n4 c\n", true},
		"unfinished last line": {"1 a\n2 b\n3 a", true},
		"overlap":              {"1 a\n2 b\n3 a\n", false},
		"return after two":     {"1 a\n2 b\n3 c\n4 a\n", false},
	} {
		rows, err := parseRows(test.file)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if err := oneWriter(rows); (err == nil) != test.ok {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func TestMissingRows(t *testing.T) {
	t.Parallel()
	w := &writer{container: "a"}
	acks := []ack{{row: 1, writer: w}, {row: 2, writer: w}, {row: 3, writer: w}}
	got := missing(acks, []row{{1, "a"}, {3, "a"}, {4, "a"}})
	if !slices.Equal(got, acks[1:2]) {
		t.Errorf("got %v, want only row 2", got)
	}
}

func TestWhatARestoreExplains(t *testing.T) {
	t.Parallel()
	at := func(second int64) time.Time { return time.Unix(second, 0) }
	old, successor, later := &writer{since: at(0)}, &writer{since: at(18)}, &writer{since: at(21)}
	restore := replacement{savedAt: at(10), endedAt: at(20), successor: successor}
	for name, test := range map[string]struct {
		lost ack
		want bool
	}{
		"before the backup":    {ack{writer: old, received: at(9)}, false},
		"after the backup":     {ack{writer: old, received: at(11)}, true},
		"on a cut-off node":    {ack{writer: old, received: at(25)}, true},
		"on the restored data": {ack{writer: successor, received: at(19)}, false},
		"by a later container": {ack{writer: later, received: at(22)}, false},
	} {
		if got := restore.explains(test.lost); got != test.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
