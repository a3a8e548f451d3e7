package pairingserver_test

import (
	"strings"
	"testing"

	"skep/api"
	"skep/internal/access/featuregate"
)

func TestReadSocketFailsClosed(t *testing.T) {
	run(t, func(c *cluster) {
		const task = `task { container { image: "x" mounts { source: "/run/docker.sock" target: "/s" } } }`
		const label = `labels { key: "skep.docker-api" value: "read" }`
		spec := func(name, labels, mode string) *api.ServiceSpec {
			return parse(&api.ServiceSpec{}, `annotations { name: "`+name+`" `+labels+` } `+mode+task)
		}
		create := func(spec *api.ServiceSpec) string {
			id := must(c.control.CreateService(c.Context(), &api.CreateServiceRequest{Spec: spec})).Service.Id
			settle()
			return id
		}
		waits := func(id string) {
			c.Helper()
			if t := c.task(id); t.NodeId != "" || !strings.Contains(t.Status.Err, "read-only Docker socket not served") {
				c.Errorf("the task is on %q with status %v", t.NodeId, t.Status)
			}
		}
		r := request("e1", "")
		c.pair("manager", r) // as an older swarmd
		c.pair("worker", request("e2", ""))
		proxy := create(spec("proxy", label, `replicated { replicas: 1 }`))
		global := create(spec("global", label, `global {}`))
		c.service("panel", `container { image: "x" mounts { source: "/run/docker.sock" target: "/s" } }
			placement { constraints: "node.id==e1" }`)
		panel := c.task("panel")
		waits(proxy)
		for t := range c.store.Read().TasksOf(global) {
			c.Errorf("a global task was created for %s", t.NodeId)
		}

		r.ReadSocket, r.ReadSocketId = "/read.sock", "1"
		c.pair("manager", r)
		for _, id := range []string{proxy, global} {
			c.equal("node", c.task(id).NodeId, "e1")
			c.equal("mount", c.sentMount(c.task(id)), "/read.sock")
		}
		c.equal("a task with the other socket", c.task("panel").Id, panel.Id)
		blockers := strings.Join(featuregate.RevertBlockers(featuregate.Table(), c.store.Read()), "\n")
		c.equal("blocks a revert", strings.Contains(blockers, "remove label skep.docker-api of service proxy"), true)

		first := c.task(proxy)
		r.ReadSocketId = "2"
		c.pair("manager", r)
		c.equal("kept on a recreated socket", c.task(proxy).Id == first.Id, false)

		c.edit("manager", func(n *api.Node) { n.Spec.DesiredRole = api.NodeRole_WORKER })
		for t := range c.store.Read().TasksOf(proxy) {
			if t.NodeId != "" && t.DesiredState <= api.TaskState_RUNNING {
				c.Errorf("after the demotion, task %s is wanted on %s", t.Id, t.NodeId)
			}
		}
	})
}
