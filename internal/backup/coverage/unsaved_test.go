package coverage_test

import (
	"cmp"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/backup/backuptest"
	"skep/internal/backup/coverage"
	"skep/internal/data/claims"
	"skep/store"
)

func TestEveryWritableMountIsSavedOrNamed(t *testing.T) {
	t.Parallel()
	reports := func(m *skep.WritableMount) func(*backuptest.Swarm) {
		return func(s *backuptest.Swarm) {
			report := &skep.VolumeReport{Containers: []*skep.TaskContainer{{TaskId: "db-a", Mounts: []*skep.WritableMount{m}}}, Incomplete: true}
			s.Do(func(tx *store.Tx) error { return claims.Request{NodeID: "a"}.Record(tx, report) })
		}
	}
	anonymous := func(target string, unwritten bool) func(*backuptest.Swarm) {
		return reports(&skep.WritableMount{Source: "0a1b", Target: target, Anonymous: true, Unwritten: unwritten})
	}
	onNFS := func(s *backuptest.Swarm) {
		s.Do(func(tx *store.Tx) error {
			task, _ := tx.Tasks.Get("db-a")
			task = proto.CloneOf(task)
			task.Spec.GetContainer().Mounts = []*api.Mount{{Type: api.Mount_VOLUME, Source: "nas", VolumeOptions: &api.Mount_VolumeOptions{
				DriverConfig: &api.Driver{Options: map[string]string{"type": "nfs"}},
			}}}
			return tx.Update(task)
		})
	}
	for name, c := range map[string]struct {
		services string
		arrange  func(*backuptest.Swarm)
		// want is the beginning of each entry, in which "!" marks an obstacle.
		want string
	}{
		"a folder without a policy": {services: "db a /srv/posts skep.local-data=", want: "/srv/posts! service db does not say"},
		"a held folder":             {services: "db a /srv/posts", want: "/srv/posts! service db does not say"},
		"below a listed path":       {services: "db a /srv/wiki/pages skep.local-data= skep.backup.paths=/srv/wiki", want: "/srv/wiki/pages saved"},
		"left out by the list":      {services: "db a /srv/media skep.backup.paths=", want: "/srv/media skep.backup.paths does not list it"},
		"left out by another":       {services: "db a /m skep.backup.paths=; web a /m skep.local-data=", want: "/m! service web does not say"},
		"saved by another":          {services: "db a /m/x skep.local-data=; web a /m skep.backup.paths=/m", want: "/m saved"},
		"beside a project's folder": {services: "db a /p /srv skep.backup.paths=/p/.",
			want: `/p saved; /srv! service db does not say whether to save it: to save it, set the service label "skep.backup.paths=/p,/srv"`},
		"excluded": {services: "db a /p /m data tmp skep.backup.paths=/p,/m skep.backup.exclude=/m/,tmp",
			want: "/p saved; data saved; tmp skep.backup.exclude lists it; /m skep.backup.exclude lists it"},
		"excluded by its key": {services: "db a shop_tmp com.docker.stack.namespace=shop skep.backup.exclude=tmp", want: "shop_tmp skep.backup.exclude"},
		"a key that is a name": {services: "db a shop_tmp tmp com.docker.stack.namespace=shop skep.backup.exclude=tmp",
			want: "shop_tmp saved; tmp skep.backup.exclude"},
		"excluded by one user":    {services: "db a /m data skep.backup.exclude=/m,data; web a /m data", want: "/m! service web does not say; data saved"},
		"beside an excluded one":  {services: "db a /m /srv skep.backup.exclude=/m", want: "/srv! service db does not say; /m skep.backup.exclude"},
		"inside an excluded one":  {services: "db a /m /m/db skep.backup.paths=/m skep.backup.exclude=/m", want: "/m/db saved; /m skep.backup.exclude"},
		"excluded in a saved one": {services: "db a /p /p/m skep.backup.paths=/p skep.backup.exclude=/p/m", want: "/p saved"},
		"anonymous, excluded":     {services: "db a skep.backup.exclude=/data", arrange: anonymous("/data", false), want: "db.1:/data skep.backup.exclude"},
		"on NFS, excluded":        {services: "db a skep.backup.exclude=nas", arrange: onNFS, want: "nas skep.backup.exclude"},
		"advice adds one name": {services: "db a skep.backup.exclude=tmp", arrange: onNFS,
			want: `nas! it is on other storage: back that up by other means, and set the service label "skep.backup.exclude=tmp,nas"`},
		"a listed system path": {services: "db a /var/log skep.backup.paths=/var/log", want: "/var/log saved"},
		"dumped, but stopped":  {services: "db a data skep.backup.command=dump skep.stack.stopped=true", want: "data saved"},
		"off":                  {services: "db a /srv skep.local-data= skep.backup=off", want: "/srv skep.backup is off"},
		"of the system":        {services: "db a /etc/localtime /run/docker.sock", want: "/etc/localtime it belongs to the system"},
		"in Docker's folder": {services: "db a /var/lib/docker/volumes /var/lib/docker/volumes/x/_data skep.local-data=",
			want: "/var/lib/docker/volumes it belongs to the system; /var/lib/docker/volumes/x/_data! service db does not say"},
		"listed, and dumped":   {services: "db a data /srv skep.backup.paths=/srv skep.backup.command=dump", want: "/srv saved; data covered by output:db"},
		"read-only":            {services: "db a /srv:ro"},
		"a misspelled list":    {services: "db a /srv/wiki skep.backup.paths=/srv/wik", want: "/srv/wik! service db lists it, but; /srv/wiki skep.backup.paths does not"},
		"anonymous":            {arrange: anonymous("/data", false), want: "db.1:/data! it is anonymous"},
		"anonymous and listed": {services: "db a skep.backup.paths=", arrange: anonymous("/data", false), want: "db.1:/data! it is anonymous"},
		"anonymous, unwritten": {arrange: anonymous("/data", true), want: "db.1:/data nothing was written"},
		"anonymous, temporary": {arrange: anonymous("/tmp", false), want: "db.1:/tmp it is temporary"},
		"anonymous, dumped":    {services: "db a skep.backup.command=dump", arrange: anonymous("/data", false), want: "db.1:/data covered by output:db"},
		"on NFS":               {arrange: onNFS, want: "nas! it is on other storage"},
		"on NFS, decided":      {services: "db a skep.backup.paths=", arrange: onNFS, want: "nas it is on other storage"},
	} {
		s := backuptest.New(t, cmp.Or(c.services, "db a"))
		if c.arrange != nil {
			c.arrange(s)
		}
		var got []string
		for _, i := range append(coverage.Items(s.Store.Read()), coverage.Unsaved(s.Store.Read())...) {
			if i.Exempt() == "" && i.Obstacle != "" {
				got = append(got, i.Name+"! "+i.Obstacle)
			} else {
				got = append(got, i.Name+" "+cmp.Or(i.Exempt(), "saved"))
			}
		}
		want := strings.FieldsFunc(c.want, func(r rune) bool { return r == ';' })
		matches := len(got) == len(want)
		for i := 0; matches && i < len(want); i++ {
			matches = strings.HasPrefix(got[i], strings.TrimSpace(want[i]))
		}
		if !matches {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
	}
}
