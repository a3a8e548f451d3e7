package move

import (
	"context"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/backup/backuptest"
	"skep/internal/data/claims"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
)

const inShop = " " + model.StackLabel + "=shop"

// oneVolume answers for nodes that have 1 GiB free, and of which a has the volume data.
type oneVolume struct {
	Nodes
	size    uint64
	defined bool
}

func (o oneVolume) Ask(_ context.Context, m pair.Machine, _ *skep.ManagerMessage) (*skep.NodeMessage, error) {
	reply := &skep.NodeMoveReply{AvailableBytes: 1 << 30}
	if m.Engine.Id == "a" {
		reply.Volumes = []*skep.InspectedVolume{{Volume: &skep.MovedVolume{Name: "data", Id: "data@a", SizeBytes: o.size}, Defined: o.defined}}
	}
	return &skep.NodeMessage{Message: &skep.NodeMessage_Move{Move: reply}}, nil
}

func TestObstaclesOfAStackHaveRemedies(t *testing.T) {
	t.Parallel()
	for want, c := range map[string]struct {
		nodes        oneVolume
		architecture string
	}{
		"node b has 1GiB free, and needs 1.112GiB: free some space there":                {oneVolume{size: 1 << 30}, "x86_64"},
		"which is linux/arm64: if it is built, list the platforms of both nodes":         {oneVolume{}, "aarch64"},
		"run 'swarmctl volume release data --node a', move the stack, and run 'swarmctl": {oneVolume{defined: true}, "x86_64"},
	} {
		swarm := backuptest.New(t, "db a data"+inShop)
		swarm.EditNode("b", func(n *api.Node) { n.Description.Platform = &api.Platform{Os: "linux", Architecture: c.architecture} })
		swarm.Do(func(tx *store.Tx) error {
			svc, _ := tx.Services.Get("db")
			svc = proto.CloneOf(svc)
			svc.Spec.Task.Placement.Platforms = []*api.Platform{{Os: "linux", Architecture: "amd64"}}
			return tx.Update(svc)
		})
		plan, err := makePlan(t.Context(), swarm.Store.Read(), means{nodes: c.nodes}, &skep.PlanVolumeMovesRequest{Stack: "shop", To: "b"})
		if err != nil || len(plan.Obstacles) != 1 || !strings.Contains(plan.Obstacles[0], want) {
			t.Errorf("got %v and %v, want %q", plan, err, want)
		}
	}
}

func TestOnlyTheFolderOfAStackHasACommandThatMovesIt(t *testing.T) {
	t.Parallel()
	for service, want := range map[string]string{
		"db a /shop/data" + inShop: "run 'swarmctl stack move shop --to NODE'",
		"db a /shop/data":          "scale db to 0, copy the data",
		"db a data" + inShop:       "run 'swarmctl volume move data --from a --to NODE'",
	} {
		s := backuptest.New(t, service).Store.Read()
		if got := claims.HowToMove(s, claims.List(s)[0]); !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want %q", service, got, want)
		}
	}
}

func TestWarningsAboutTheCheckout(t *testing.T) {
	t.Parallel()
	const warning = "edits of /shop/app on node a no longer reach its service: edit it on node b"
	for name, c := range map[string]struct {
		mounts string
		moved  *skep.MovedVolume
		want   string
	}{
		"a read-only folder":           {"/shop/app:ro", &skep.MovedVolume{ReadOnly: true}, warning + `, or if no link leads out of it, deploy with 'swarmctl up --send "./app"'`},
		"too many files to send":       {"/shop/app:ro", &skep.MovedVolume{ReadOnly: true, Files: 5000}, warning},
		"with a writable mount inside": {"/shop/app:ro /shop/app/uploads", &skep.MovedVolume{}, warning},
		"a writable folder":            {"/shop/app", &skep.MovedVolume{}, ""},
		"a writable file": {
			"/shop/app", &skep.MovedVolume{IsFile: true},
			warning + `, or if the service only reads it, add :ro and deploy with 'swarmctl up --send "./app"'`,
		},
	} {
		p := newPlanner(backuptest.New(t, "web a "+c.mounts).Store.Read(), means{})
		c.moved.Name, c.moved.ProjectPath = "/shop/app", "/shop"
		p.warnOfCheckout(&skep.VolumeMove{
			From: &skep.MoveEndpoint{Hostname: "a"}, To: &skep.MoveEndpoint{Hostname: "b"},
			Services: []string{"web"}, Volumes: []*skep.MovedVolume{c.moved},
		})
		if got := strings.Join(p.plan.Warnings, "; "); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
