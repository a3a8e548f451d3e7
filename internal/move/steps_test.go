package move

import (
	"context"
	"os"
	"os/exec"
	"path"
	"slices"
	"strings"
	"syscall"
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
				"ssh root@a true", "ssh root@b 'for p in /app.conf /srv;", "stack stop shop", "--dereference -- app.conf", `ssh root@a "tar -C /srv `,
				"release /srv --node a", "release /srv/inner", "drain a --move-data --to b", "stack start shop",
			},
		},
		"without a volume": {
			services: "db a /srv",
			steps: []string{
				"root@a true", "for p in", "scale db=0", "tar", `--constraint-add "node.id!=c" --constraint-add "node.id!=plain"`, "release", "drain", "scale db=1",
			},
		},
		"stopped already": {services: "db a data /srv skep.stack.stopped=true" + inShop, steps: []string{"root@a true", "for p in", "tar", "release", "drain"}},
		"a mounted share": {services: "db a data /nas", present: "/nas", steps: []string{"db=0", "release /nas", "drain", "db=1"}},
		"a missing share": {services: "db a data /nas", obstacle: "mount it there"},
		"other files":     {services: "db a /srv", present: "/srv", obstacle: "node b already has files at /srv"},
		"a constraint":    {services: "db a /srv node.hostname==a", obstacle: "does not meet the constraints"},
	} {
		s := backuptest.New(t, c.services).Store.Read()
		plan, err := makePlan(t.Context(), s, means{nodes: folderNodes{present: strings.Fields(c.present)}}, &skep.PlanVolumeMovesRequest{From: "a", To: "b"})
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

func TestPrintedCopyRunsOnceAndNoticesAFailedSource(t *testing.T) {
	t.Parallel()
	// Each node is a folder. The source ends with the status in SOURCE_STATUS, after it has sent a whole archive.
	const ssh = `#!/bin/sh
cd "${1#root@}" && sh -c "$2" || exit
[ "$1" = root@b ] || exit "$SOURCE_STATUS"
`
	const folder = `it's $my "data"`
	dir := t.TempDir()
	for name, content := range map[string]string{"ssh": ssh, "a/" + folder + "/row": "1", "b/other": ""} {
		file := path.Join(dir, name)
		if err := os.MkdirAll(path.Dir(file), 0o700); err != nil {
			t.Fatal(err)
		}
		syscall.ForkLock.RLock() // a process of another test would inherit the open file, and keep it from being executed
		err := os.WriteFile(file, []byte(content), 0o700)
		syscall.ForkLock.RUnlock()
		if err != nil {
			t.Fatal(err)
		}
	}
	run := func(command, sourceStatus string) (string, error) {
		shell := exec.CommandContext(t.Context(), "sh", "-c", command)
		shell.Dir, shell.Env = dir, []string{"PATH=" + dir + ":" + os.Getenv("PATH"), "SOURCE_STATUS=" + sourceStatus}
		out, err := shell.CombinedOutput()
		return string(out), err
	}
	m := manualMove{
		s:    backuptest.New(t, "db a /srv").Store.Read(),
		from: &skep.MoveEndpoint{NodeId: "a", Hostname: "a"}, to: &skep.MoveEndpoint{NodeId: "b", Hostname: "b"},
	}
	copyCommand := m.copyCommand(folder, skep.NodePath_LOCAL_FOLDER)
	steps := m.vacancyCheck([]string{folder}) + " && " + copyCommand
	if out, err := run(steps, "0"); err != nil {
		t.Fatalf("the first run: %v: %s", err, out)
	}
	if row, err := os.ReadFile(path.Join(dir, "b", folder, "row")); string(row) != "1" {
		t.Errorf("the copy has %q: %v", row, err)
	}
	if out, err := run(steps, "0"); err == nil || !strings.Contains(out, folder+" already has files") {
		t.Errorf("the second run: %v: %s", err, out)
	}
	if _, err := run(copyCommand, "2"); err == nil {
		t.Error("the copy has succeeded although its source has failed")
	}
}
