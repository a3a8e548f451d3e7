package move

import (
	"context"
	"path"
	"slices"
	"strings"
	"testing"

	"skep/api/skep"
	"skep/internal/backup/backuptest"
	"skep/internal/state/pair"
)

// folderNodes answers for nodes of which a has every path, and the others only those in present.
// /nas is a network share, and /app.conf a file.
type folderNodes struct {
	Nodes
	present []string
}

func (f folderNodes) Ask(_ context.Context, m pair.Machine, r *skep.ManagerMessage) (*skep.NodeMessage, error) {
	if inspect := r.GetInspectMounts(); inspect != nil {
		kinds := map[string]skep.NodePath_Kind{}
		for _, p := range inspect.Paths {
			kinds[p] = skep.NodePath_LOCAL_FOLDER
		}
		kinds["/nas"], kinds["/nas/"], kinds["/app.conf"] = skep.NodePath_OTHER, skep.NodePath_OTHER, skep.NodePath_OTHER
		delete(kinds, "/app.conf/")
		return &skep.NodeMessage{Message: &skep.NodeMessage_Mounts{Mounts: &skep.NodeMounts{Paths: kinds}}}, nil
	}
	reply := &skep.NodeMoveReply{AvailableBytes: 1 << 30}
	if m.Engine.Id == "a" {
		reply.Volumes = []*skep.InspectedVolume{{Volume: &skep.MovedVolume{Name: "data", Id: "data@a"}}}
	} else {
		reply.MissingPaths = slices.DeleteFunc(slices.Clone(r.GetMove().Paths), func(p string) bool { return slices.Contains(f.present, path.Clean(p)) })
	}
	return &skep.NodeMessage{Message: &skep.NodeMessage_Move{Move: reply}}, nil
}

func TestStepsOfADrainWithFolders(t *testing.T) {
	t.Parallel()
	const inShop = " com.docker.stack.namespace=shop"
	for name, c := range map[string]struct {
		services, present string
		// steps holds a part of each step, and obstacle a part of the last one.
		steps    []string
		obstacle string
	}{
		"a stack": {
			services: "db a data /srv /srv/inner" + inShop + "; web a data /app.conf:ro" + inShop,
			steps: []string{
				"stack stop shop", "--dereference -- app.conf", `ssh root@a "tar -C /srv `, "release /srv --node a", "release /srv/inner",
				"drain a --move-data --to b", "stack start shop",
			},
		},
		"without a volume": {
			services: "db a /srv",
			steps:    []string{"scale db=0", "tar", `--constraint-add "node.id!=c" --constraint-add "node.id!=plain"`, "release", "drain", "scale db=1"},
		},
		"stopped already": {services: "db a data /srv skep.stack.stopped=true" + inShop, steps: []string{"tar", "release", "drain"}},
		"a mounted share": {services: "db a data /nas", present: "/nas", steps: []string{"db=0", "release /nas", "drain", "db=1"}},
		"a missing share": {services: "db a data /nas", obstacle: "mount it there"},
		"other files":     {services: "db a /srv", present: "/srv", obstacle: "node b already has files at /srv"},
		"a constraint":    {services: "db a /srv node.hostname==a", obstacle: "does not meet the constraints"},
	} {
		s := backuptest.New(t, c.services).Store.Read()
		plan, err := makePlan(t.Context(), s, folderNodes{present: strings.Fields(c.present)}, &skep.PlanVolumeMovesRequest{From: "a", To: "b"})
		if err != nil {
			t.Fatal(err)
		}
		if len(plan.Moves) > 0 || len(plan.Obstacles) == 0 || !strings.Contains(plan.Obstacles[len(plan.Obstacles)-1], c.obstacle) {
			t.Errorf("%s: got the plan %v", name, plan)
		}
		if !slices.EqualFunc(plan.Steps, c.steps, strings.Contains) {
			t.Errorf("%s: got the steps %q after %q", name, plan.Steps, plan.Obstacles)
		}
	}
}
