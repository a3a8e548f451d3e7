package mounts

import (
	"errors"
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/backup/backuptest"
	"skep/internal/data/claims"
	"skep/internal/service/pin"
	"skep/internal/state"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

const ofProject = " " + state.ComposeLabel + "=true " + model.StackLabel + "=shop"

func TestLocateFindsAFolderByItsWholeName(t *testing.T) {
	t.Parallel()
	const folder = "/shop/db/data"
	for name, c := range map[string]struct {
		recorded, removed   bool
		service, path, want string
	}{
		"the same name":                     {true, false, "web", "db/data", folder},
		"the same ending":                   {true, false, "web", "data", ""},
		"the same ending and target":        {true, false, "db", "data", ""},
		"a checkout with another name":      {true, false, "db", "../shop/db/data", folder},
		"a removed and renamed service":     {true, true, "web", "db/data", folder},
		"the same ending after a removal":   {true, true, "db", "data", ""},
		"unrecorded, at the same target":    {false, false, "db", "db/data", folder},
		"unrecorded, in another service":    {false, false, "web", "data", "ambiguous"},
		"unrecorded, with another ending":   {false, false, "web", "web/data", ""},
		"unrecorded, after its own removal": {false, true, "db", "data", "ambiguous"},
	} {
		s := backuptest.New(t, "db a "+folder+" node.id==a"+ofProject)
		db, _ := s.Store.Read().Services.Named("db")
		spec := proto.CloneOf(db.Spec)
		mountsOf(spec)[0].Target = "/data"
		r := Record{Remote: true, Services: map[string]*api.ServiceSpec{"db": spec}, Claims: claims.List(s.Store.Read())}
		if c.recorded {
			declared := &skep.ServiceMounts{Paths: []*skep.ProjectPath{{Name: "db/data", Source: folder}}}
			s.Do(func(tx *store.Tx) error {
				return collection.ServiceMounts().Put(tx, Deployed(tx.Snapshot, spec, declared))
			})
		}
		if c.removed {
			s.Do(func(tx *store.Tx) error { return errors.Join(Removed(tx, db), tx.Delete(db)) })
			r.Services = nil
		}
		r.Stored = List(s.Store.Read(), "shop", r.Claims)
		p := &Path{Name: c.path, Uses: []Use{{Service: c.service, Target: "/data"}}}
		r.Locate(Project{Services: []Service{{Name: c.service}}, Paths: []*Path{p}})
		got := p.Folder.Path
		if p.Ambiguous {
			got = "ambiguous"
		}
		if got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestRecordOutlastsOnlyAServiceWithData(t *testing.T) {
	t.Parallel()
	s := backuptest.New(t, "db a /data"+ofProject+"; web a /site:ro"+ofProject)
	for svc := range s.Store.Read().Services.All() {
		s.Do(func(tx *store.Tx) error {
			return collection.ServiceMounts().Put(tx, Deployed(tx.Snapshot, svc.Spec, &skep.ServiceMounts{}))
		})
		s.Do(func(tx *store.Tx) error { return errors.Join(Removed(tx, svc), tx.Delete(svc)) })
	}
	if got := List(s.Store.Read(), "shop", nil); len(got) != 1 || got[0].Service != "db" {
		t.Errorf("got %v, want the record of db", got)
	}
}

func TestReasonOfAnUnrecordedPin(t *testing.T) {
	t.Parallel()
	const folder = " /conf:ro skep.backup.paths=/conf node.id==a"
	for services, want := range map[string]skep.NodePin_Reason{
		"db a" + folder + ofProject:            skep.NodePin_FOLDER,
		"db a" + folder:                        skep.NodePin_USER,
		"db a node.id==a" + folder + ofProject: skep.NodePin_USER,
		"db a data node.id==a" + ofProject:     skep.NodePin_USER,
		"db a data node.id==a" + ofProject + "; web a data" + folder + ofProject: skep.NodePin_SHARED_VOLUME,
	} {
		s := backuptest.New(t, services).Store.Read()
		if db, _ := s.Services.Named("db"); PinOf(s, db).Reason != want {
			t.Errorf("%s: got %v, want %v", services, PinOf(s, db), want)
		}
	}
}

func TestEveryPinToANodeMoves(t *testing.T) {
	t.Parallel()
	task := &api.TaskSpec{Placement: &api.Placement{Constraints: []string{"node.id != a", "Node.ID == a", "node.id==a", "node.id==aa"}}}
	got := pin.Moved(task, "a", "b").Placement.Constraints
	if want := []string{"node.id != a", "Node.ID == b", "node.id==b", "node.id==aa"}; !slices.Equal(got, want) || pin.Node(task) != "a" {
		t.Errorf("got %q from %v, want %q", got, task, want)
	}
}

func TestFolderOfAServiceThatAMoveTookAlong(t *testing.T) {
	t.Parallel()
	proxy, _ := backuptest.New(t, "proxy b /prod/conf:ro node.id==b"+ofProject).Store.Read().Services.Named("proxy")
	spec := proto.CloneOf(proxy.Spec)
	mountsOf(spec)[0].Target = "/conf"
	r := Record{Node: "a", Services: map[string]*api.ServiceSpec{"proxy": spec}, Stored: []*skep.ServiceMounts{{
		Service: "proxy", Paths: []*skep.ProjectPath{{Name: "../prod/conf", Source: "/prod/conf"}},
		Pin: &skep.NodePin{NodeId: "b", FormerNodeIds: []string{"a"}},
	}}}
	for name, want := range map[string]Outcome{"../prod/conf": KeptFolder, "conf": SentFiles} {
		p := &Path{Name: name, CoveredVolume: "covered", Uses: []Use{{Service: "proxy", Target: "/conf", ReadOnly: true}}}
		r.Locate(Project{Services: []Service{{Name: "proxy"}}, Paths: []*Path{p}})
		if got := Decide(p, Local{HasFiles: true}); got != want {
			t.Errorf("%s: got the outcome %d, want %d", name, got, want)
		}
	}
}
