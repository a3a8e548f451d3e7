package pairingserver_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/health/insight"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

func TestPairNeedsTheEnginesCurrentChallenge(t *testing.T) {
	run(t, func(c *cluster) {
		try := func(engine, proof string) bool {
			return must(c.server.Pair(c.as("worker"), request(engine, proof))).Paired
		}
		c.equal("no proof", try("e1", "") || try("e2", "") || try("e1", ""), false)
		first := c.challenge("e1")
		c.equal("challenge sent to the caller", c.challenge("worker"), "")
		c.equal("another engine's proof", try("e1", c.challenge("e2")), false)
		c.equal("challenge after a wrong proof", c.challenge("e1"), first)
		<-time.After(31 * time.Second)
		c.equal("expired proof", try("e1", first), false)
		second := c.challenge("e1")
		c.equal("current proof", try("e1", second), true)
		c.equal("challenge after use", c.challenge("e1"), "")
		c.equal("unchanged pairing", try("e1", ""), true)
		must(c.server.Unpair(c.as("worker"), nil))
		c.equal("engine after Unpair", pair.RecordOf(c.stored("e1")), pair.Record{})
		c.equal("reused proof", try("e1", second), false)
	})
}

func TestOpenPortsNeedNoProof(t *testing.T) {
	run(t, func(c *cluster) {
		r := request("e1", "")
		c.pair("worker", r)
		for _, open := range []string{"0a0a0a0a", ""} {
			r.OpenPorts, r.Proof = open, ""
			c.equal("paired", must(c.server.Pair(c.as("worker"), r)).Paired, true)
			c.equal("open ports", string(pair.RecordOf(c.stored("worker")).OpenPorts), open)
		}
		version := c.stored("worker").Meta.Version.Index
		must(c.server.Pair(c.as("worker"), r))
		c.equal("version after the same report", c.stored("worker").Meta.Version.Index, version)
	})
}

func TestPairingRecordsTheAddressOfTheOnlyManager(t *testing.T) {
	run(t, func(c *cluster) {
		c.server.Members = func() []*api.RaftMember { return []*api.RaftMember{{Addr: "192.0.2.1:4242"}} }
		c.pair("worker", request("e1", ""))
		c.equal("address", pair.RecordOf(c.stored("worker")).OnlyManager, "192.0.2.1:4242")
	})
}

func TestInvalidClaimsAreRejected(t *testing.T) {
	run(t, func(c *cluster) {
		c.pair("manager", request("e1", ""))
		c.edit("manager", func(n *api.Node) { n.Status.State = api.NodeStatus_DOWN })
		for _, tc := range []struct {
			caller  string
			request *skep.PairRequest
			kind    model.Kind
			text    string
		}{
			{"worker", request("manager", ""), model.Denied, "is a manager or a swarmd"},
			{"worker", request("worker", ""), model.Denied, "is a manager or a swarmd"},
			{"worker", request("e1", ""), model.Denied, "paired with another swarmd"},
			{"e2", request("e1", ""), model.Denied, "not registered as a swarmd"},
			{"worker", request("foreign", ""), model.NotFound, "another swarm"},
			{"worker", &skep.PairRequest{ApiSocket: "relative"}, model.Invalid, "absolute"},
			{"worker", &skep.PairRequest{ApiSocketId: strings.Repeat("x", 1025)}, model.Invalid, "1024 bytes"},
			{"worker", &skep.PairRequest{OpenPorts: strings.Repeat("x", 16385)}, model.Invalid, "16384 bytes"},
		} {
			_, err := c.server.Pair(c.as(tc.caller), tc.request)
			c.fails(err, tc.kind, tc.text)
		}
	})
}

func TestEitherHalfCanBeReplaced(t *testing.T) {
	run(t, func(c *cluster) {
		c.pair("worker", request("e1", ""))
		c.edit("e2", func(n *api.Node) { n.Spec.Availability = api.NodeSpec_DRAIN })
		c.pair("worker", &skep.PairRequest{EngineNodeId: "e2", JoinedDrained: true})
		c.equal("old engine", pair.RecordOf(c.stored("e1")), pair.Record{})
		c.equal("label", c.get("e2").Spec.Annotations.Labels["b"], "engine")
		c.equal("availability", c.get("e2").Spec.Availability, api.NodeSpec_ACTIVE)

		_, err := c.server.Pair(c.as("manager"), request("e2", ""))
		c.fails(err, model.Denied, "paired with another swarmd")
		c.edit("worker", func(n *api.Node) { n.Status.State = api.NodeStatus_DOWN })
		c.edit("e2", func(n *api.Node) { n.Spec.Availability = api.NodeSpec_PAUSE })
		c.pair("manager", request("e2", ""))
		c.equal("old swarmd", pair.RecordOf(c.stored("worker")), pair.Record{})
		c.equal("availability of an existing engine", c.get("e2").Spec.Availability, api.NodeSpec_PAUSE)

		c.edit("manager", func(n *api.Node) { n.Spec.Annotations = nil })
		c.equal("unconfirmed record", pair.RecordOf(c.stored("e2")), pair.Record{})
	})
}

func TestRestoredManagerAdoptsTheEngineOfAWorker(t *testing.T) {
	run(t, func(c *cluster) {
		c.pair("manager", request("e2", ""))
		c.pair("worker", request("e1", ""))
		_, err := c.server.Pair(c.as("worker"), &skep.PairRequest{EngineNodeId: "e2", Survivor: true})
		c.fails(err, model.Denied, "only a manager")
		_, err = c.server.Pair(c.as("manager"), &skep.PairRequest{EngineNodeId: "later", Survivor: true})
		c.fails(err, model.NotFound, "another swarm")

		for range 2 {
			must(c.server.Pair(c.as("manager"), &skep.PairRequest{EngineNodeId: "e1", Survivor: true}))
			settle()
		}
		c.equal("record before the proof", pair.RecordOf(c.stored("e1")), pair.Record{Swarmd: "manager"})
		c.equal("role", c.get("e1").Spec.DesiredRole, api.NodeRole_MANAGER)
		c.equal("label of the lost machine", c.get("e1").Spec.Annotations.Labels["a"], "")
		c.equal("own label", c.get("e1").Spec.Annotations.Labels["b"], "engine")
		c.equal("lost engine", pair.RecordOf(c.stored("e2")), pair.Record{})
		c.equal("former swarmd is removed", c.stored("worker") == nil, true)
		c.pair("manager", request("e1", ""))
		c.equal("privileges after the proof", pair.RecordOf(c.stored("e1")).Manager, true)
	})
}

func TestRestoredManagerAdoptsAnEngineThatWasRemovedAfterTheBackup(t *testing.T) {
	run(t, func(c *cluster) {
		c.pair("worker", request("e1", ""))
		c.equal("error", c.server.Store.Update(c.as("manager"), func(tx *store.Tx) error { return collection.Put(tx, must(model.NewRemovedNode("e1", nil))) }), nil)
		must(c.server.Pair(c.as("manager"), &skep.PairRequest{EngineNodeId: "e1", Survivor: true}))
		c.equal("refused", collection.NodeWithdrawn(c.server.Store.Read(), c.stored("e1")), false)
	})
}

func TestPauseOfEitherHalfOutlastsThePairing(t *testing.T) {
	for _, half := range []string{"worker", "e2"} {
		t.Run(half, func(t *testing.T) {
			run(t, func(c *cluster) {
				c.edit("e2", func(n *api.Node) { n.Spec.Availability = api.NodeSpec_DRAIN })
				c.edit(half, func(n *api.Node) { n.Spec.Availability = api.NodeSpec_PAUSE })
				c.pair("worker", &skep.PairRequest{EngineNodeId: "e2", JoinedDrained: true})
				c.equal("availability", c.get("e2").Spec.Availability, api.NodeSpec_PAUSE)
			})
		})
	}
}

func TestWorkerLearnsNoJoinToken(t *testing.T) {
	run(t, func(c *cluster) {
		c.equal("manager", must(c.server.EngineToken(c.as("manager"), &skep.EngineTokenRequest{Token: "M"})).Token, "W")
		c.equal("worker", must(c.server.EngineToken(c.as("worker"), &skep.EngineTokenRequest{Token: "W"})).Token, "W")
		for _, token := range []string{"", "M"} {
			_, err := c.server.EngineToken(c.as("worker"), &skep.EngineTokenRequest{Token: token})
			c.fails(err, model.Denied, "current worker token")
		}
	})
}

func TestPairIsOneNode(t *testing.T) {
	run(t, func(c *cluster) {
		c.pair("manager", request("e1", ""))
		c.pair("worker", request("e2", ""))
		var rows []string
		for _, n := range must(c.control.ListNodes(c.Context(), &api.ListNodesRequest{})).Nodes {
			rows = append(rows, fmt.Sprintf("%s %s %d %v", n.Id, n.Role, n.ManagerStatus.GetRaftId(), n.Spec.Annotations.GetLabels()))
		}
		c.equal("nodes", strings.Join(rows, "; "), "e1 MANAGER 1 map[a:swarmd b:engine]; e2 WORKER 0 map[]")

		n := c.get("e2")
		n.Spec.DesiredRole = api.NodeRole_MANAGER
		c.equal("promote", c.update(n), nil)
		c.equal("swarmd's desired role", c.stored("worker").Spec.DesiredRole, api.NodeRole_MANAGER)
		c.equal("engine's desired role", c.stored("e2").Spec.DesiredRole, api.NodeRole_WORKER)
		c.fails(c.update(n), model.Conflict, "update out of sequence")

		n = c.get("e1")
		n.Spec.Availability = api.NodeSpec_DRAIN
		c.equal("drain", c.update(n), nil)
		for _, id := range []string{"manager", "e1"} {
			c.equal(id, c.stored(id).Spec.Availability, api.NodeSpec_DRAIN)
		}
		n = c.get("e1")
		n.Spec.DesiredRole = api.NodeRole_WORKER
		c.fails(c.update(n), model.Precondition, "last manager")
		n.Spec.Annotations.Labels["skep.pair.manager"] = "true"
		c.fails(c.update(n), model.Invalid, "reserved")

		_, err := c.control.RemoveNode(c.Context(), &api.RemoveNodeRequest{NodeId: "e1", Force: true})
		c.fails(err, model.Precondition, "is a manager")
		remove := &api.RemoveNodeRequest{NodeId: "e2"}
		_, err = c.control.RemoveNode(c.Context(), remove)
		c.fails(err, model.Precondition, "not down")

		// A node that is listed as down can be removed before its swarmd is marked down, unless that runs tasks.
		c.edit("e2", func(n *api.Node) { n.Status.State = api.NodeStatus_DOWN })
		process := &api.Task{Id: "process", NodeId: "worker", DesiredState: api.TaskState_RUNNING}
		c.equal("create", c.store.Update(c.Context(), func(tx *store.Tx) error { return tx.Create(process) }), nil)
		_, err = c.control.RemoveNode(c.Context(), remove)
		c.fails(err, model.Precondition, "'swarmctl node drain e2'")
		c.equal("remove", c.store.Update(c.Context(), func(tx *store.Tx) error { return tx.Remove(store.KindTask, "process") }), nil)
		must(c.control.RemoveNode(c.Context(), remove))
		for _, id := range []string{"worker", "e2"} {
			_, revoked := c.store.Read().Resources.Get(id)
			c.equal(id+" removed and revoked", c.stored(id) == nil && revoked, true)
		}
	})
}

func TestPairSharesItsIDAndResources(t *testing.T) {
	run(t, func(c *cluster) {
		const reserve = ` resources { reservations { memory_bytes: 600000000 } }`
		c.service("pinned", `generic { kind: "process" } placement { constraints: "node.id==manager" }`)
		before := c.task("pinned")
		c.pair("manager", request("e1", ""))
		c.pair("worker", request("e2", ""))
		c.equal("task pinned to the swarmd's own ID", c.task("pinned").Id, before.Id)

		c.service("process", `generic { kind: "process" } placement { constraints: "node.id==e1" }`+reserve)
		process := c.task("process")
		c.equal("node of the process", process.NodeId, "e1")
		c.equal("tasks on the pair", len(must(c.control.ListTasks(c.Context(), parse(&api.ListTasksRequest{}, `filters { node_ids: "e1" }`))).Tasks), 2)

		c.service("container", `container { image: "x" } placement { constraints: "node.role==manager" }`+reserve)
		c.equal("reason", c.task("container").Status.Err, "no suitable node (insufficient resources on 1 node; scheduling constraints not satisfied on 1 node)")
		must(c.control.RemoveService(c.Context(), &api.RemoveServiceRequest{ServiceId: "process"}))
		must(c.control.RemoveTask(c.Context(), &api.RemoveTaskRequest{TaskId: process.Id}))
		settle()
		c.equal("node of the container", c.task("container").NodeId, "e1")
	})
}

func TestSocketRedirectFollowsTheVerifiedRole(t *testing.T) {
	run(t, func(c *cluster) {
		const socket, onE2 = "/var/run/docker.sock", ` placement { constraints: "node.id==e2" }`
		c.pair("worker", request("e2", ""))
		c.service("other", `container { image: "x" mounts { source: "/data" target: "/data" } }`+onE2)
		c.service("proxy", `container { image: "x" mounts { source: "`+socket+`" target: "/s" } } restart { condition: ON_FAILURE }`+onE2)
		other, proxy := c.task("other"), c.task("proxy")
		expect := func(role api.NodeRole, mount, reason string) {
			c.Helper()
			old, _ := c.store.Read().Tasks.Get(proxy.Id)
			c.equal("stop reason", state.StopText(old), reason)
			proxy = c.task("proxy")
			c.equal("placement role", pair.Role(c.stored("e2")), role)
			c.equal("sent mount", c.sentMount(proxy), mount)
			c.equal("stored mount", proxy.Spec.GetContainer().Mounts[0].Source, socket)
			c.equal("unrelated task", c.task("other").Id, other.Id)
		}
		c.edit("worker", func(n *api.Node) { n.Role, n.Spec.DesiredRole = api.NodeRole_MANAGER, api.NodeRole_MANAGER })
		expect(api.NodeRole_WORKER, socket, "")

		r := request("e2", "")
		c.pair("worker", r)
		expect(api.NodeRole_MANAGER, "/skep.sock", "its Docker socket mount now leads to a manager")

		r.ApiSocketId = "2"
		c.pair("worker", r)
		expect(api.NodeRole_MANAGER, "/skep.sock", "swarmd recreated the Docker API socket that the task mounts")

		c.edit("worker", func(n *api.Node) { n.Spec.DesiredRole = api.NodeRole_WORKER })
		expect(api.NodeRole_WORKER, socket, "its Docker socket mount no longer leads to a manager")
	})
}

func TestHealthReportsEngineProblems(t *testing.T) {
	run(t, func(c *cluster) {
		c.pair("manager", request("e1", ""))
		health := func() *skep.ClusterHealthResponse {
			raft := insight.Raft{Leader: 1, Members: []insight.Member{{RaftID: 1, NodeID: "manager"}}}
			return insight.EvaluateHealth(time.Now(), raft, nil, c.store.Read().Nodes.All())
		}
		c.equal("leader", health().LeaderNodeId, "e1")
		must(c.server.ReportEngine(c.as("manager"), &skep.ReportEngineRequest{Problem: "unreachable"}))
		c.equal("problem", health().Problems[0].Why, "unreachable")
		c.equal("state", health().State, skep.ClusterHealthResponse_WARNING)
		must(c.server.ReportEngine(c.as("manager"), &skep.ReportEngineRequest{Problem: "moved", AddressMismatch: true}))
		c.equal("state", health().State, skep.ClusterHealthResponse_CRITICAL)
		must(c.server.ReportEngine(c.as("manager"), &skep.ReportEngineRequest{}))
		c.equal("state", health().State, skep.ClusterHealthResponse_HEALTHY)
		c.edit("e1", func(n *api.Node) { n.Status.State = api.NodeStatus_DOWN })
		c.equal("problem", health().Problems[0].What, "the Docker Engine of node e1 is down")
	})
}
