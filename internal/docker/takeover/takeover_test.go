package takeover

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
)

// trialState has a Docker manager, its swarmd and a running task.
const trialState = `
clusters { id: "c" }
nodes { id: "e" role: MANAGER status { state: READY } manager_status { reachability: REACHABLE }
	spec { desired_role: MANAGER membership: ACCEPTED annotations { labels { key: "disk" value: "ssd" } } }
	description { hostname: "one" engine { engine_version: "20.10.24" plugins { type: "Network" name: "overlay" } } } }
nodes { id: "s" role: MANAGER spec { desired_role: MANAGER availability: DRAIN }
	description { engine { plugins { type: "Runtime" name: "none" } } } }
services { id: "web" spec { annotations { name: "web" } replicated { replicas: 1 } task { container { image: "nginx" } } } }
tasks { id: "t" service_id: "web" slot: 1 node_id: "e" desired_state: RUNNING status { state: RUNNING }
	service_annotations { name: "web" } spec { container { image: "nginx" } } }`

// parse returns trialState after replacing each old string with a new one.
func parse(t *testing.T, oldNew ...string) *api.StoreSnapshot {
	t.Helper()
	var objects api.StoreSnapshot
	if err := prototext.Unmarshal([]byte(strings.NewReplacer(oldNew...).Replace(trialState)), &objects); err != nil {
		t.Fatal(err)
	}
	return &objects
}

func TestCheck(t *testing.T) {
	for _, c := range []struct{ name, old, new, blocker, restart, warning string }{
		{name: "healthy", warning: "two of two"},
		{name: "old Docker", old: "20.10.24", new: "19.03.15", blocker: "upgrade it"},
		{name: "new Docker", old: "20.10.24", new: "30.0.0", warning: "untested"},
		{name: "Docker 29", old: "20.10.24", new: "29.7.2"},
		{name: "unreachable", old: "REACHABLE", new: "UNREACHABLE", blocker: "one is unreachable"},
		{name: "FIPS", old: `id: "c"`, new: `id: "c" fips: true`, blocker: "FIPS"},
		{name: "CA rotation", old: `id: "c"`, new: `id: "c" root_ca { root_rotation {} }`, blocker: "rotation"},
		{name: "volume", old: "clusters", new: `volumes { id: "v" } clusters`, blocker: "cluster volume"},
		{name: "unallocated network", old: "clusters", new: `networks { id: "n" spec { annotations { name: "back" } } } clusters`,
			warning: "network back is unusable"},
		{name: "surplus task", old: "replicas: 1", new: "replicas: 0", restart: "web.1.t will stop"},
		{name: "socket", old: `"nginx"`, new: `"nginx" mounts { source: "/run/docker.sock" target: "/s" }`, restart: "will restart once"},
		{name: "invalid service", old: `name: "web"`, new: `name: "-web"`, warning: "keeps running"},
	} {
		t.Run(c.name, func(t *testing.T) {
			r, err := check(parse(t, c.old, c.new), site{engineID: "e"})
			if err != nil {
				t.Fatal(err)
			}
			has := func(got []string, want string) bool { return strings.Contains(strings.Join(got, "\n"), want) }
			only := func(got []string, want string) bool { return has(got, want) && (want != "" || len(got) == 0) }
			if !only(r.Blockers, c.blocker) || !only(r.Restarts, c.restart) || !has(r.Warnings, c.warning) {
				t.Errorf("got %+v, want %+v", r, c)
			}
		})
	}
}

func TestPausedManagerBlocksSocketRestarts(t *testing.T) {
	const paused, mount = "ACCEPTED availability: PAUSE", `"nginx" mounts { source: "/run/docker.sock" target: "/s" }`
	for name, c := range map[string]struct {
		oldNew []string
		want   int
	}{
		"paused":             {[]string{"ACCEPTED", paused}, 0},
		"socket":             {[]string{`"nginx"`, mount}, 0},
		"paused with socket": {[]string{"ACCEPTED", paused, `"nginx"`, mount}, 1},
	} {
		r, err := check(parse(t, c.oldNew...), site{engineID: "e"})
		if err != nil || len(r.Blockers) != c.want {
			t.Errorf("%s: the check found %q, %v; want %d blockers", name, r.Blockers, err, c.want)
		}
		s, err := convert(parse(t, c.oldNew...))
		if err == nil {
			err = s.Update(t.Context(), func(tx *store.Tx) error { return pairEngines(tx, map[string]host{"e": {swarmd: "s"}}, nil) })
		}
		if got := revertBlockers(s.Read()); err != nil || len(got) != c.want {
			t.Errorf("%s: a revert found %q, %v; want %d blockers", name, got, err, c.want)
		}
	}
}

func TestCheckRejectsDuplicateIDs(t *testing.T) {
	if _, err := check(parse(t, `id: "s"`, `id: "e"`), site{engineID: "e"}); err == nil || !strings.Contains(err.Error(), "duplicate") {
		t.Errorf("got %v, want an error about the duplicate", err)
	}
}

func TestFinishAndRevertRestoreTheEngine(t *testing.T) {
	s, err := convert(parse(t))
	if err != nil {
		t.Fatal(err)
	}
	step := func(want phase, f func(*store.Tx) error) (engine, swarmd *api.Node) {
		t.Helper()
		if err := s.Update(t.Context(), f); err != nil || phaseOf(s.Read()) != want {
			t.Fatalf("phase %v, error %v; want %v", phaseOf(s.Read()), err, want)
		}
		engine, _ = s.Read().Nodes.Get("e")
		swarmd, _ = s.Read().Nodes.Get("s")
		return engine, swarmd
	}
	hosts := map[string]host{"e": {swarmd: "s"}}
	original, _ := step(trial, func(tx *store.Tx) error {
		if pairEngines(tx, hosts, []*api.RaftMember{{NodeId: "e"}}) == nil {
			t.Error("demoted an engine that is still a raft member")
		}
		tombstone, _ := model.NewRemovedNode("gone", nil)
		return tx.Create(tombstone)
	})

	engine, swarmd := step(finished, func(tx *store.Tx) error { return pairEngines(tx, hosts, nil) })
	if view := pair.MachineOf(s.Read().Nodes.Get, swarmd).View(); !proto.Equal(view.Spec, original.Spec) || pair.Role(engine) != api.NodeRole_MANAGER {
		t.Errorf("pair = %v, want a manager with spec %v", view, original.Spec)
	}
	if now := time.Now(); !InGracePeriod(s.Read(), now) || InGracePeriod(s.Read(), now.Add(reconnectGrace)) {
		t.Errorf("the grace period ends at %v", recordOf(s.Read()).GraceUntil)
	}

	engine, swarmd = step(reverting, promoteEngines)
	if seen := pair.AsSeenByItself(engine); seen.Role != api.NodeRole_WORKER || seen.Spec.DesiredRole != api.NodeRole_WORKER {
		t.Error("the engine sees its promotion before its turn")
	}
	if !proto.Equal(pair.WithRecord(engine, pair.Record{}).Spec, original.Spec) || swarmd.Spec.Availability != api.NodeSpec_DRAIN {
		t.Errorf("engine = %v, swarmd = %v; want the original engine and a drained swarmd", engine, swarmd)
	}
	if cluster, _ := s.Read().Clusters.Get("c"); cluster.BlacklistedCertificates["gone"] == nil {
		t.Error("Docker would accept the certificate of a removed node")
	}
}
