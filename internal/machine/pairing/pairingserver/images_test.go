package pairingserver_test

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access/featuregate"
	"skep/internal/health/insight"
	"skep/internal/state/pair"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

const (
	imagePrefix             = "127.0.0.1:377/shop/web@sha256:000000000000000000000000000000000000000000000000000000000000000"
	firstImage, secondImage = imagePrefix + "1", imagePrefix + "2"
	shippedContainer        = `container { image: "` + firstImage + `" }`
	portTaken               = "another program listens"
)

func withoutPort(engine, proof string) *skep.PairRequest {
	r := request(engine, proof)
	r.ImagesProblem = portTaken
	return r
}

// setImage asks the control API to give a service another image, which the swarm has.
func (c *cluster) setImage(id, image string, constraints ...string) error {
	must(c.store.Propose(func(tx *store.Tx) error {
		return collection.ShippedImages().Put(tx, &skep.ShippedImage{Reference: image})
	}))
	service, _ := c.store.Read().Services.Get(id)
	spec := proto.CloneOf(service.Spec)
	spec.Task.GetContainer().Image, spec.Task.Placement = image, &api.Placement{Constraints: constraints}
	_, err := c.control.UpdateService(c.Context(), &api.UpdateServiceRequest{ServiceId: id, ServiceVersion: service.Meta.Version, Spec: spec})
	settle()
	return err
}

func servingImages(engine string) *skep.PairRequest {
	r := request(engine, "")
	r.ServesImages = true
	return r
}

// report stores the state of a task that has a container.
func (c *cluster) report(t *api.Task, state string) {
	t, _ = c.store.Read().Tasks.Get(t.Id)
	t = proto.CloneOf(t)
	t.Status = parse(&api.TaskStatus{}, `state: `+state+` container { container_id: "c" }`)
	must(c.store.Propose(func(tx *store.Tx) error { return tx.Update(t) }))
	settle()
}

func TestShippedImageWaitsForANodeThatServesIt(t *testing.T) {
	run(t, func(c *cluster) {
		c.pair("worker", withoutPort("e2", ""))
		c.service("web", shippedContainer)
		if status := c.task("web").Status; !strings.Contains(status.Err, "shipped images not served on ") {
			c.Errorf("the task has status %v", status)
		}
		service, _ := c.store.Read().Services.Get("web")
		if why := insight.ExplainService(time.Now(), c.store.Read(), service).String(); !strings.Contains(why, "cannot pull shipped images: "+portTaken) {
			c.Errorf("the explanation is %s", why)
		}
		c.pair("manager", servingImages("e1"))
		c.equal("node", c.task("web").NodeId, "e1")
		blockers := strings.Join(featuregate.RevertBlockers(featuregate.Table(), c.store.Read()), "\n")
		c.equal("blocks a revert", strings.Contains(blockers, "the shipped image of service web"), true)

		c.edit("manager", func(n *api.Node) { n.Spec.DesiredRole = api.NodeRole_WORKER })
		c.equal("serves after a demotion", pair.ServesImages(c.stored("e1")), true)
	})
}

func TestEngineKeepsItsShippedTasksWithoutASwarmdThatServesImages(t *testing.T) {
	for name, stopServing := range map[string]func(*cluster){
		"port taken": func(c *cluster) {
			must(c.server.Pair(c.as("worker"), withoutPort("e2", "")))
			must(c.server.Pair(c.as("worker"), withoutPort("e2", c.challenge("e2"))))
		},
		"swarmd down": func(c *cluster) {
			c.edit("worker", func(n *api.Node) { n.Status = &api.NodeStatus{State: api.NodeStatus_DOWN} })
		},
		"unpaired": func(c *cluster) { must(c.server.Unpair(c.as("worker"), &skep.UnpairRequest{})) },
		"removed": func(c *cluster) {
			must(c.store.Propose(func(tx *store.Tx) error { return tx.Remove(store.KindNode, "worker") }))
		},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(c *cluster) {
				c.pair("worker", servingImages("e2"))
				c.create(&api.Service{}, `id: "agent" spec { annotations { name: "agent" } global {} task {`+shippedContainer+`} }`)
				c.service("web", shippedContainer)
				agent, web := c.task("agent"), c.task("web")
				c.report(agent, "RUNNING")
				c.report(web, "RUNNING")
				stopServing(c)
				settle()
				c.equal("global task", c.task("agent").Id, agent.Id)

				c.service("other", `container { image: "`+secondImage+`" }`)
				c.equal("node of an image that the engine lacks", c.task("other").NodeId, "")
				c.fails(c.setImage("agent", secondImage), model.Precondition, "global service agent, but cannot pull shipped images")

				must(c.control.RemoveService(c.Context(), &api.RemoveServiceRequest{ServiceId: "agent"}))
				c.report(web, "FAILED")
				c.equal("restarted", c.task("web").Id != web.Id, true)
				c.equal("node of the restart", c.task("web").NodeId, "e2")

				for _, id := range []string{agent.Id, web.Id} { // as the reaper
					must(c.store.Propose(func(tx *store.Tx) error { return tx.Remove(store.KindTask, id) }))
				}
				settle()
				c.equal("the image of a spec is forgotten", pair.LacksImage(c.stored("e2"), firstImage), false)
				must(c.control.RemoveService(c.Context(), &api.RemoveServiceRequest{ServiceId: "web"}))
				settle()
				c.equal("the unused image is forgotten", pair.LacksImage(c.stored("e2"), firstImage), true)
			})
		})
	}
}

func TestGlobalServiceIsNotGivenAnImageThatOneOfItsNodesCannotPull(t *testing.T) {
	run(t, func(c *cluster) {
		c.pair("manager", servingImages("e1"))
		c.create(&api.Service{}, `id: "agent" spec { annotations { name: "agent" } global {} task { container { image: "agent" } } }`)
		settle()
		c.fails(c.setImage("agent", firstImage), model.Precondition, "stop the service there with the constraint node.id!=e2")
		c.equal("error with that constraint", c.setImage("agent", firstImage, "node.id!=e2"), nil)
	})
}
