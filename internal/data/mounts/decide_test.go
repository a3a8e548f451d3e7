package mounts

import (
	"os"
	"strings"
	"testing"
)

func TestEachRuleIsDocumented(t *testing.T) {
	t.Parallel()
	folder := Folder{Node: "a", Path: "/srv/data"}
	cases := map[string]struct {
		place Place
		local Local
		want  Outcome
	}{
		"Volume given up":    {Place{Volume: "plain"}, Local{GivesUpVolume: true, HasFiles: true}, LocalFolder},
		"File for a volume":  {Place{Volume: "plain"}, Local{IsFile: true}, FileForVolume},
		"Existing volume":    {Place{Volume: "plain", Remote: true}, Local{GivesUpVolume: true, HasFiles: true}, KeptVolume},
		"Ambiguous folder":   {Place{Folder: folder, Ambiguous: true, Remote: true}, Local{}, AmbiguousFolder},
		"Existing folder":    {Place{Folder: folder, Remote: true}, Local{SmallFile: true}, KeptFolder},
		"Missing files":      {Place{Config: true}, Local{Missing: true}, MissingFiles},
		"Small file":         {Place{}, Local{SmallFile: true}, Config},
		"On the manager":     {Place{Folder: folder, Ambiguous: true}, Local{HasFiles: true}, LocalFolder},
		"No longer sendable": {Place{Sent: true}, Local{Unsendable: true}, LocalFolder},
		"Not sendable":       {Place{Volume: "covered"}, Local{Unsendable: true}, Unsendable},
		"Files":              {Place{Remote: true}, Local{HasFiles: true}, SentFiles},
	}
	page, err := os.ReadFile("../../project/RULES.md")
	if err != nil {
		t.Fatal(err)
	}
	rest := string(page)
	for _, r := range rules {
		c := cases[r.name]
		p := &Path{PlainVolume: "plain", CoveredVolume: "covered", Place: c.place}
		if got := Decide(p, c.local); got != c.want || !r.matches(facts{p, c.local}) {
			t.Errorf("%s: got the outcome %d, want %d by this rule", r.name, got, c.want)
		}
		var found bool
		if _, rest, found = strings.Cut(rest, "\n| "+r.name+" |"); !found {
			t.Fatalf("RULES.md lacks the row %q, or has it in another place", r.name)
		}
	}
}
