package backupnode

import (
	"testing"
	"time"
)

func TestLivePassIsRepeatedWhileThatShrinksTheUpload(t *testing.T) {
	t.Parallel()
	const mb = 1_000_000
	first := backlog{changed: 100 * mb}
	slow := func(uploaded uint64) backlog {
		return backlog{changed: 100 * mb, uploaded: uploaded, took: time.Minute}
	}
	for name, c := range map[string]struct {
		history []backlog
		want    bool
	}{
		"little has changed":            {[]backlog{{changed: mb}}, false},
		"much has changed":              {[]backlog{{changed: 10 * mb}}, true},
		"the repeat has caught up":      {[]backlog{first, {changed: mb, uploaded: 10 * mb, took: time.Minute}}, false},
		"the storage is fast":           {[]backlog{first, {changed: 100 * mb, uploaded: 50 * mb, took: time.Second}}, false},
		"only the reading is slow":      {[]backlog{first, slow(mb)}, false},
		"the upload was slow":           {[]backlog{first, slow(20 * mb)}, true},
		"the upload shrinks":            {[]backlog{first, slow(20 * mb), slow(10 * mb)}, true},
		"the service writes as quickly": {[]backlog{first, slow(20 * mb), slow(19 * mb)}, false},
		"no repeat is left":             {[]backlog{first, slow(80 * mb), slow(40 * mb), slow(20 * mb), slow(10 * mb)}, false},
	} {
		if got := worthAnotherPass(c.history, 30*time.Second); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
