package browser

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access/uitoken"
	"skep/internal/backup/coverage"
	"skep/internal/health/dashboard"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/internal/testing/inproc"
	"skep/model"
	"skep/rpc"
	"skep/store"
	"skep/store/collection"
)

// Disks and volume claims need a Docker Engine, so this test serves a prepared state.
func TestStorage(t *testing.T) {
	node := func(id string, record pair.Record) *api.Node {
		return pair.WithRecord(&api.Node{
			Id: id, Spec: &api.NodeSpec{}, Status: &api.NodeStatus{State: api.NodeStatus_READY},
			Description: &api.NodeDescription{Hostname: "alder"},
		}, record)
	}
	objects := []store.Object{
		&api.Cluster{Id: "cluster"},
		node("swarmd", pair.Record{Engine: "engine"}), node("engine", pair.Record{Swarmd: "swarmd"}),
		&api.Service{Id: "db", Spec: &api.ServiceSpec{
			Annotations: &api.Annotations{Name: "shop_db", Labels: map[string]string{model.StackLabel: "shop"}},
			Mode:        &api.ServiceSpec_Replicated{Replicated: &api.ReplicatedService{}},
			Task: &api.TaskSpec{
				Placement: &api.Placement{Constraints: []string{"node.id==engine"}},
				Runtime: &api.TaskSpec_Container{Container: &api.ContainerSpec{
					Image: "postgres:17", Mounts: []*api.Mount{{Type: api.Mount_VOLUME, Source: "shop_data", Target: "/data"}},
				}},
			},
		}},
	}
	for _, c := range []*skep.VolumeClaim{
		{Volume: "shop_data", Service: "shop_db"},
		{Volume: "shop_uploads", Service: "shop_web", State: skep.VolumeClaim_LEFT_BEHIND, MovedToHostname: "birch"},
	} {
		c.Source, c.Slot, c.NodeId = c.Volume, 1, "engine"
		claim, err := state.VolumeClaimResource(c)
		if err != nil {
			t.Fatal(err)
		}
		objects = append(objects, claim)
	}
	login := serveState(t, objects, saveAllData)

	b := openBrowser(t)
	b.do(chromedp.Navigate(login))
	b.see("#nodes", "alder")
	b.do(chromedp.Click(chromedp.CSS(".node h3 a")))
	b.see("#disk", "^Engine disk /var/lib/docker 91% full, 3GiB free$")
	b.see("#claims tbody", `^shop_data idle .* shop_db\.1 shop_uploads left behind .* shop_web\.1, moved to birch$`)
	b.inspect("storage")

	b.do(chromedp.Click(chromedp.CSS(`#claims a[href="/services/db"]`)))
	b.see("#spec", "node == alder")
	b.do(chromedp.Click(chromedp.CSS(`#rollout a[href="/stacks/shop"]`)))
	b.see("#volumes tbody", `^shop_data idle alder 3 ?h.* shop_db\.1 shop_uploads left behind alder shop_web\.1, moved to birch$`)
	b.inspect("stack-volumes")
}

// saveAllData records a daily backup that has run three hours ago.
func saveAllData(tx *store.Tx) error {
	saved := timestamppb.New(time.Now().Add(-3 * time.Hour))
	for _, item := range coverage.Items(tx.Snapshot) {
		if err := collection.DataBackups().Put(tx, &skep.DataBackup{Id: item.Id, SavedAt: saved}); err != nil {
			return err
		}
	}
	return collection.BackupPlans().Put(tx, &skep.BackupPlan{Since: saved, Schedule: &skep.JobSchedule{Expression: "@daily"}})
}

// serveState serves a dashboard of objects and of what complete adds. It returns a link that logs in to its list of nodes.
func serveState(t *testing.T, objects []store.Object, complete func(*store.Tx) error) string {
	m := &preparedManager{store: store.NewLocal(store.Config{})}
	for _, o := range objects {
		if err := m.store.Update(t.Context(), func(tx *store.Tx) error { return tx.Create(o) }); err != nil {
			t.Fatal(err)
		}
	}
	if err := m.store.Update(t.Context(), complete); err != nil {
		t.Fatal(err)
	}
	tokens := &uitoken.Server{Store: m.store, NewID: func() string { return "token" }, Now: time.Now}
	created, err := tokens.CreateToken(t.Context(), &skep.CreateDashboardTokenRequest{})
	if err != nil {
		t.Fatal(err)
	}
	conn, log := &inproc.Conn{}, slog.New(slog.DiscardHandler)
	t.Cleanup(conn.Close)
	skep.RegisterEngineDisksServer(conn, m)
	listener, err := dashboard.Endpoint{Addr: "127.0.0.1:0"}.Listen(t.Context(), log)
	if err != nil {
		t.Fatal(err)
	}
	server := dashboard.New(dashboard.Config{
		Manager: func() dashboard.Manager { return m }, Conn: conn, Now: time.Now, Log: log,
	})
	served := make(chan error)
	go func() { served <- server.Serve(t.Context(), listener) }()
	t.Cleanup(func() {
		if err := <-served; err != nil {
			t.Error(err)
		}
	})
	return "http://" + listener.Addr().String() + "/nodes#token=" + created.Token
}

type preparedManager struct {
	skep.UnimplementedEngineDisksServer
	store *store.Store
}

func (m *preparedManager) Store() *store.Store        { return m.store }
func (m *preparedManager) Leadership() rpc.Leadership { return leading{} }
func (*preparedManager) Members() []*api.RaftMember   { return nil }

func (m *preparedManager) ListDisks(context.Context, *skep.ListDisksRequest) (*skep.ListDisksResponse, error) {
	disk := &skep.EngineDisk{Path: "/var/lib/docker", UsedPercent: 91, AvailableBytes: 3 << 30, Low: true}
	return &skep.ListDisksResponse{Disks: []*skep.EngineDisk{disk}}, nil
}

type leading struct{ rpc.Leadership }

func (leading) Leader() (rpc.LeaderInfo, <-chan struct{}) { return rpc.LeaderInfo{Self: true}, nil }
