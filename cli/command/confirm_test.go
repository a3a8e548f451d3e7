package command

import (
	"strings"
	"testing"
)

func TestConfirmDefaultsToNo(t *testing.T) {
	t.Parallel()
	for typed, want := range map[string]bool{"y\n": true, "YES\n": true, "": false, "\n": false, "no\n": false, "yep\n": false} {
		var out strings.Builder
		if got, err := Confirm(strings.NewReader(typed), &out, "Leave?"); err != nil || got != want || out.String() != "Leave? [y/N] " {
			t.Errorf("%q: got %v, %v after %q; want %v", typed, got, err, out.String(), want)
		}
	}
}
