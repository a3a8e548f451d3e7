package coverage_test

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api/skep"
	"skep/internal/backup/backuptest"
	"skep/internal/backup/coverage"
	"skep/store"
	"skep/store/collection"
)

// describe returns an item as in "data@a db,web: pause 30s".
func describe(i *coverage.Item) string {
	how := "live"
	switch {
	case i.Exempt() != "":
		how = i.Exempt()
	case i.Obstacle != "":
		how, _, _ = strings.Cut(i.Obstacle, ":")
	case i.Command != nil:
		how = strings.Join(i.Command.Argv, " ")
	case i.Pauses:
		how = fmt.Sprint("pause ", coverage.PauseLimit([]*coverage.Item{i}))
	}
	return fmt.Sprintf("%s@%s %s: %s", i.Name, i.Hostname, strings.Join(i.Services, ","), how)
}

func TestItems(t *testing.T) {
	t.Parallel()
	const off, covered, output = "skep.backup is off", "covered by output:db", "output:db@a db: /bin/sh -c dump"
	for name, c := range map[string]struct{ services, want string }{
		"default":                    {"db a data", "data@a db: pause 30s"},
		"off":                        {"db a data skep.backup=off", "data@a db: " + off},
		"live":                       {"db a data skep.backup=live", "data@a db: live"},
		"limit":                      {"db a data skep.backup.max-pause=2m", "data@a db: pause 2m0s"},
		"shortest limit":             {"db a data skep.backup.max-pause=2m; web a data skep.backup.max-pause=5s", "data@a db,web: pause 5s"},
		"off for one user":           {"db a data; web a data skep.backup=off", "data@a db,web: pause 30s"},
		"live for one user":          {"db a data; web a data skep.backup=live", "data@a db,web: live"},
		"pause before live":          {"db a data skep.backup=pause; web a data skep.backup=live", "data@a db,web: pause 30s"},
		"a job has no say":           {"db a data skep.backup=off; dump job data", "data@a db,dump: " + off},
		"replicas":                   {"db a,b data", "data@a db: pause 30s; data@b db: pause 30s"},
		"command":                    {"db a data" + dump, "data@a db: " + covered + "; " + output},
		"command, two volumes":       {"db a data log" + dump, "data@a db: " + covered + "; log@a db: " + covered + "; " + output},
		"command, shared files":      {"db a data files" + dump + "; web a files", "data@a db: " + covered + "; files@a db,web: pause 30s; " + output},
		"command, only shared files": {"db a files:ro" + dump + "; web a files", "files@a db,web: pause 30s; " + output},
		"command, a job's files":     {"db a data" + dump + "; import job data", "data@a db,import: pause 30s; " + output},
		"command, no data":           {"db a,b" + dump, output},
		"command, off":               {"db a data skep.backup=off" + dump, "data@a db: " + off},
		"command, unlisted bind": {"db a /srv data" + dump,
			"/srv@a db: service db does not say whether to save it; data@a db: " + covered + "; " + output},
		"live in another stack":   {"db a x_data" + inX + "; web a x_data skep.backup=live" + inY, "x_data@a db,web: pause 30s"},
		"pause in another stack":  {"db a x_data skep.backup=live" + inX + "; web a x_data skep.backup=pause" + inY, "x_data@a db,web: live"},
		"limit in another stack":  {"db a x_data" + inX + "; web a x_data skep.backup.max-pause=1h" + inY, "x_data@a db,web: pause 30s"},
		"volume of neither stack": {"db a data" + inX + "; web a data skep.backup=live" + inY, "data@a db,web: pause 30s"},
		"folder":                  {"web a /p/files /var/log skep.backup.paths=/p/files", "/p/files@a web: pause 30s"},
		"no folders":              {"web a /var/log skep.backup.paths=", ""},
		"read-only folder":        {"web a /p/conf:ro skep.backup.paths=/p/conf", "/p/conf@a web: pause 30s"},
		"nested folders": {"web a /p:ro skep.backup.paths=/p; db a /p/db/x /p/db /pq skep.backup.paths=/p/db,/p/db/x,/pq",
			"/p@a db,web: pause 30s; /pq@a db: pause 30s"},
		"nested on two nodes": {"web a /p skep.backup.paths=/p; db b /p/db skep.backup.paths=/p/db", "/p@a web: pause 30s; /p/db@b db: pause 30s"},
		"global":              {"agent global data", "data@ agent: global service agent has one on every node"},
		"global, off":         {"agent global data skep.backup=off", "data@ agent: " + off},
		"global, read-only":   {"agent global data:ro", ""},
		"unpaired":            {"db plain data", "data@plain db: node plain runs a Docker Engine without swarmd"},
	} {
		var got []string
		for _, i := range coverage.All(backuptest.New(t, c.services).Store.Read()) {
			got = append(got, describe(i))
		}
		if text := strings.Join(got, "; "); text != c.want {
			t.Errorf("%s: got %q, want %q", name, text, c.want)
		}
	}
}

func TestGroups(t *testing.T) {
	t.Parallel()
	var got []string
	for _, group := range coverage.Groups(coverage.Items(backuptest.New(t, "db a x y; web a y z; cache a,b c").Store.Read())) {
		text := group[0].Hostname + ":"
		for _, i := range group {
			text += i.Name
		}
		got = append(got, text)
	}
	if want := []string{"a:c", "b:c", "a:xyz"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestClonedVolumesHaveTheirOwnIdentities(t *testing.T) {
	t.Parallel()
	s := backuptest.New(t, "db a,b data")
	s.EditClaims(func(c *skep.VolumeClaim) { c.VolumeId = "clone" })
	if items := coverage.Items(s.Store.Read()); items[0].Id != "clone" || items[1].Id == "clone" {
		t.Errorf("got the identities %s and %s", items[0].Id, items[1].Id)
	}
}

func TestOverdue(t *testing.T) {
	t.Parallel()
	const day = 24 * time.Hour
	for name, c := range map[string]struct {
		services, schedule string
		saved, now         time.Duration
		suspended, want    bool
	}{
		"never saved, for less than two periods": {now: 47 * time.Hour},
		"never saved":                            {now: 49 * time.Hour, want: true},
		"one run has failed":                     {saved: 5 * day, now: 7*day - time.Minute},
		"two runs have failed":                   {saved: 5 * day, now: 7*day + time.Minute, want: true},
		"weekly":                                 {schedule: "0 3 * * 0", saved: day, now: 14 * day},
		"suspended":                              {now: 9 * day, suspended: true},
		"exempt":                                 {services: "db a data skep.backup=off", now: 9 * day},
		"with an obstacle of its own":            {services: "db plain data", now: 9 * day},
	} {
		s := backuptest.New(t, cmp.Or(c.services, "db a data"))
		began := time.Now()
		s.Do(func(tx *store.Tx) error {
			result := &skep.DataBackup{Id: "data@a"}
			if c.saved > 0 {
				result.SavedAt = timestamppb.New(began.Add(c.saved))
			}
			schedule := &skep.JobSchedule{Expression: cmp.Or(c.schedule, "0 3 * * *"), Timezone: "UTC", Suspended: c.suspended}
			plan := &skep.BackupPlan{Schedule: schedule, Since: timestamppb.New(began)}
			return errors.Join(collection.DataBackups().Put(tx, result), collection.BackupPlans().Put(tx, plan))
		})
		if got := coverage.Status(s.Store.Read(), began.Add(c.now)); len(got) != 2 || got[0].Overdue != c.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}
