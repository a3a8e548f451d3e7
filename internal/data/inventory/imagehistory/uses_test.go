package imagehistory

import (
	"encoding/json"
	"fmt"
	"reflect"
	"testing"
	"time"

	"skep/internal/engine/localengine"
	"skep/model"
)

func atSecond(n int64) time.Time { return time.Unix(n, 0).UTC() }

func useOfDB(digest string, since int64) Use {
	return Use{Project: "shop", Service: "shop_db", Tag: "db:1", Digests: []string{digest}, Sources: []string{"data"}, Since: atSecond(since)}
}

func TestTheLatestImageOfAServiceIsKept(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		seen, want Use
		at         int64
	}{
		"a restart keeps the time":               {seen: useOfDB("b", 30), at: 30, want: useOfDB("b", 20)},
		"an update replaces the record":          {seen: useOfDB("c", 30), at: 30, want: useOfDB("c", 30)},
		"an old task outlives a failed update":   {seen: useOfDB("a", 10), at: 30, want: useOfDB("a", 10)},
		"a listing from before the latest start": {seen: useOfDB("a", 10), at: 15, want: useOfDB("b", 20)},
	} {
		if got := (Uses{useOfDB("b", 20)}).with(c.seen, atSecond(c.at)); !reflect.DeepEqual(got, Uses{c.want}) {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}

func TestATaskOutranksTheImageThatComposeHasRunBeforeIt(t *testing.T) {
	t.Parallel()
	ofCompose := useOfDB("b", 20)
	ofCompose.Service, ofCompose.Compose = "db", true
	if got := (Uses{useOfDB("a", 10), ofCompose}).with(useOfDB("a", 30), atSecond(30)); got[0].Since != atSecond(30) {
		t.Errorf("got %+v", got)
	}
}

func TestARestoreCountsUntilAContainerRunsOnTheData(t *testing.T) {
	t.Parallel()
	restore := Use{Restored: true, Sources: []string{"data"}, Since: atSecond(20)}
	for _, c := range []struct {
		source string
		at     int64
		left   int
	}{{"data", 10, 1}, {"other", 30, 1}, {"data", 30, 0}} {
		if got := (Uses{restore}).ranAt(Use{Sources: []string{c.source}}, atSecond(c.at)); len(got) != c.left {
			t.Errorf("after a container on %s at %d: %+v", c.source, c.at, got)
		}
	}
}

func TestARestoreOutlastsTheStartOfAnotherProgram(t *testing.T) {
	t.Parallel()
	restore := Use{Restored: true, Tag: "db:1", Sources: []string{"data"}, Since: atSecond(20)}
	for tag, left := range map[string]int{"exporter:1": 1, "db:1": 0, "db:2": 0} {
		if got := (Uses{restore}).ranAt(Use{Tag: tag, Sources: []string{"data"}}, atSecond(30)); len(got) != left {
			t.Errorf("after %s: %+v", tag, got)
		}
	}
}

func TestAUseLastsAsLongAsItsData(t *testing.T) {
	t.Parallel()
	uses, now, dataExists := Uses{useOfDB("a", 0)}, atSecond(0), true
	wait := func(d time.Duration) {
		now = now.Add(d)
		uses = uses.aged(now, func(useOwner) bool { return false }, func(string) bool { return dataExists })
	}
	for range 12 {
		wait(imageUseLifetime)
	}
	dataExists = false
	if wait(imageUseLifetime / 2); len(uses) != 1 {
		t.Fatal("the use was forgotten early")
	}
	if wait(imageUseLifetime / 2); len(uses) != 0 {
		t.Errorf("the use outlasts its data: %+v", uses)
	}
}

func TestUsesWithDataAreTheLastToExceedTheLimit(t *testing.T) {
	t.Parallel()
	uses := Uses{useOfDB("a", 0)}
	for i := range int64(maxImageUses) {
		uses = append(uses, Use{Service: fmt.Sprint("s", i), Since: atSecond(i + 1)})
	}
	if got := uses.limited(); len(got) != maxImageUses || got[len(got)-1].Service != "shop_db" || got[len(got)-2].Service != "s1" {
		t.Errorf("%d uses are left, and the oldest are %+v", len(got), got[len(got)-2:])
	}
}

func TestOnlyLastingServicesHaveUses(t *testing.T) {
	t.Parallel()
	task := func(service string) map[string]string {
		return map[string]string{
			localengine.TaskIDLabel: "t", model.StackLabel: "shop", localengine.ServiceNameLabel: service,
			localengine.ComposeProjectLabel: "shop", localengine.ComposeServiceLabel: "db",
		}
	}
	for _, c := range []struct {
		labels map[string]string
		want   useOwner
	}{
		{task("shop_db"), useOwner{"shop", "shop_db", false}},
		{map[string]string{localengine.TaskIDLabel: "t", localengine.ServiceNameLabel: "db"}, useOwner{"", "db", false}},
		{task("shop_db-run-a1b2c3"), useOwner{}},
		{map[string]string{localengine.ComposeProjectLabel: "shop", localengine.ComposeServiceLabel: "db"}, useOwner{"shop", "db", true}},
		{map[string]string{localengine.ComposeProjectLabel: "shop", localengine.ComposeServiceLabel: "db", localengine.ComposeOneOffLabel: "True"}, useOwner{}},
		{nil, useOwner{}},
	} {
		if got, found := useOwnerOf(c.labels, "name.t"); found != (c.want != useOwner{}) || found && got != c.want {
			t.Errorf("%v: got %v, %t", c.labels, got, found)
		}
	}
}

func TestStoredFormatOfImageUses(t *testing.T) {
	t.Parallel()
	const stored = `[{"project":"shop","service":"shop_db","tag":"db:1","digests":["a"],"sources":["data"],"since":"1970-01-01T00:00:10Z"}]`
	var uses Uses
	if err := json.Unmarshal([]byte(stored), &uses); err != nil || !reflect.DeepEqual(uses, Uses{useOfDB("a", 10)}) {
		t.Errorf("got %+v, %v", uses, err)
	}
}
