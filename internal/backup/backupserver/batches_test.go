package backupserver_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"skep/internal/backup/coverage"
	"skep/model"
)

const (
	inShop = " " + model.StackLabel + "=shop"
	shop   = "db a data" + inShop + "; web a files" + inShop
)

// expectSaves runs a backup, and checks its requests to the nodes.
func (f *fixture) expectSaves(want ...string) {
	f.t.Helper()
	f.run(20 * time.Minute)
	got := slices.DeleteFunc(f.takeSteps(), func(step string) bool { return !strings.HasPrefix(step, "save ") })
	if got = slices.Compact(got); !slices.Equal(got, want) {
		f.t.Errorf("got %q, want %q", got, want)
	}
}

func TestStackIsSavedInOnePause(t *testing.T) {
	t.Parallel()
	others := "; cdn a assets skep.backup=live" + inShop + "; far b logs" + inShop + "; blog a posts; pg a rows skep.backup.command=dump" + inShop
	configured(t, "after its dumps, and before its live data", shop+" skep.backup.max-pause=5m"+others, func(f *fixture) {
		f.expectSaves("save posts", "save rows", "save data files", "save logs", "save assets")
		data, files := coverage.Result(f.Store.Read(), "data@a"), coverage.Result(f.Store.Read(), "files@a")
		if !data.SavedAt.AsTime().Equal(files.SavedAt.AsTime()) || files.PauseLimitSeconds != 30 {
			f.t.Errorf("got %v and %v, want one time and the shorter limit", data, files)
		}
	})
	inWiki := " " + model.StackLabel + "=wiki"
	wiki := "; sql a tables skep.backup.command=dump" + inWiki + "; wiki a pages" + inWiki
	configured(t, "before the dump of the next stack", shop+others+wiki, func(f *fixture) {
		f.expectSaves("save posts", "save rows", "save data files", "save logs", "save assets", "save tables", "save pages")
	})
	configured(t, "only its own files wait for a dump", shop+others, func(f *fixture) {
		f.fail("enter pg-a", model.Errorf(model.Unavailable, "it restarts"))
		f.expectSaves("save posts", "save data files", "save logs", "save assets")
	})
	overrun := errors.New("it could not be read within a pause of 30s")
	configured(t, "again after each single overrun", shop, func(f *fixture) {
		for range 2 {
			f.fail("joint pause", overrun)
			f.expectSaves("save data files", "save data", "save files")
			f.fail("joint pause", nil)
			f.expectSaves("save data files")
		}
	})
	configured(t, "apart after two overruns in a row", shop, func(f *fixture) {
		f.fail("joint pause", overrun)
		f.expectSaves("save data files", "save data", "save files")
		f.expectSaves("save data files", "save data", "save files")
		f.expectResult("")
		f.fail("joint pause", nil)
		f.resign()
		f.lead()
		f.expectSaves("save data", "save files")
		f.Deploy("queue a jobs" + inShop)
		f.expectSaves("save data files jobs")
	})
	for _, fault := range []string{"joint pause", "save data files"} {
		configured(t, "apart for one run after a failed "+fault, shop, func(f *fixture) {
			f.fail(fault, errors.New("a container has started"))
			f.expectSaves("save data files", "save data", "save files")
			f.expectResult("")
			f.fail(fault, nil)
			f.expectSaves("save data files")
		})
	}
}
