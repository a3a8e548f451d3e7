package looptest

import (
	"fmt"
	"maps"
	"strconv"
	"strings"
	"time"

	"skep/api"
	"skep/model"
	"skep/store"
)

// Draw executes a script with lines such as
//
//	node a1 cpu=2 mem=4 zone=a generic=gpu=U1,gpu=U2 runtime=process state=down availability=drain
//	service web replicas=3 cpu=1 image=web:2 constraint=node.labels.zone==a restart=on-failure delay=5s
//	service web spread=zone,rack strategy=binpack
//	service db local=data bind=/srv/db local-data=hold
//	service shop_web compose=true stack=shop gateway
//	service api port=9000 port=ingress:8080 port=ingress:8443:443@https
//	release data a1
//	network back subnet=10.0.1.0/24 ingress
//	network void unallocated
//	secret key
//	volume data scope=multi sharing=all group=g at=a availability=drain new
//	remove service web
//	task t1 FAILED
//	task t1 CANCELLED
//	task t1 a1 RUNNING
//	remove task t1
//	retain 2
//	rollback web
//	pause web
//	resume web
//	move t1 b
//	force t1
//	lead
//	upgrade
//	wait 5s
//	settle
//
// CANCELLED is the rejection that Docker 29 reports if a task is updated while it is being prepared.
// "move" marks a task for a rebalance to a node, and "force" for a forced drain.
// "lead" simulates a leader change, "wait" advances the clock without planning, and "settle" runs the
// loops until they are idle. "upgrade" is a change from a leader that recorded no volume claims.
//
// A line for an existing node or service changes only the given settings. A "task" line settles first,
// so that the task exists.
func (c *Cluster) Draw(tb TB, lines string) {
	tb.Helper()
	for line := range strings.Lines(lines) {
		words := strings.Fields(line)
		if len(words) == 0 {
			continue
		}
		if err := c.draw(tb, words); err != nil {
			tb.Fatalf("%q: %v", strings.TrimSpace(line), err)
		}
	}
}

func (c *Cluster) draw(tb TB, words []string) error {
	tb.Helper()
	if words[0] == "task" {
		c.Settle(tb)
	}
	switch {
	case words[0] == "node" && len(words) > 1:
		return c.node(tb, words[1], words[2:])
	case words[0] == "service" && len(words) > 1:
		return c.service(tb, words[1], words[2:])
	case words[0] == "network" && len(words) > 2:
		return c.network(tb, words[1], words[2:])
	case words[0] == "secret" && len(words) == 2:
		c.Do(tb, func(tx *store.Tx) error {
			return tx.Create(&api.Secret{Id: words[1], Spec: &api.SecretSpec{Annotations: &api.Annotations{Name: words[1]}, Data: []byte(words[1])}})
		})
	case words[0] == "volume" && len(words) > 1:
		return c.volume(tb, words[1], words[2:])
	case words[0] == "remove" && len(words) == 3:
		kind := map[string]store.Kind{"service": store.KindService, "node": store.KindNode, "task": store.KindTask,
			"network": store.KindNetwork, "volume": store.KindVolume, "secret": store.KindSecret}[words[1]]
		c.Do(tb, func(tx *store.Tx) error { return tx.Remove(kind, words[2]) })
	case words[0] == "task" && len(words) == 3 && words[2] == "CANCELLED":
		c.report(tb, words[1], api.TaskState_REJECTED, "Canceled: context canceled")
	case words[0] == "task" && len(words) == 3:
		state, ok := api.TaskState_value[words[2]]
		if !ok {
			return fmt.Errorf("unknown state %s", words[2])
		}
		c.Report(tb, words[1], api.TaskState(state))
	case words[0] == "task" && len(words) == 4:
		c.Do(tb, func(tx *store.Tx) error {
			t, ok := tx.Tasks.Get(words[1])
			if !ok {
				return fmt.Errorf("unknown task %s", words[1])
			}
			t = model.Shallow(t)
			t.NodeId = words[2]
			return tx.Update(t)
		})
		return c.draw(tb, []string{"task", words[1], words[3]})
	case len(words) == 2 && (words[0] == "rollback" || words[0] == "pause" || words[0] == "resume"):
		return c.controlUpdate(tb, words[0], words[1])
	case words[0] == "move" && len(words) == 3:
		c.move(tb, words[1], model.Move{Deadline: c.now.Add(model.DefaultMoveDeadline), Target: words[2]})
	case words[0] == "force" && len(words) == 2:
		c.move(tb, words[1], model.Move{})
	case words[0] == "release" && len(words) == 3:
		c.release(tb, words[1], words[2])
	case words[0] == "lead":
		c.Lead()
	case words[0] == "upgrade":
		c.upgrade(tb)
	case words[0] == "settle":
		c.Settle(tb)
	case words[0] == "wait" && len(words) == 2:
		by, err := time.ParseDuration(words[1])
		if err != nil {
			return err
		}
		c.Wait(by)
	case words[0] == "retain" && len(words) == 2:
		n, err := strconv.ParseInt(words[1], 10, 64)
		if err != nil {
			return err
		}
		c.Do(tb, func(tx *store.Tx) error { return put(tx, retaining(n)) })
	default:
		return fmt.Errorf("unknown command")
	}
	return nil
}

func (c *Cluster) move(tb TB, id string, m model.Move) {
	tb.Helper()
	c.Do(tb, func(tx *store.Tx) error {
		t, ok := tx.Tasks.Get(id)
		if !ok {
			return fmt.Errorf("unknown task %s", id)
		}
		return tx.Update(model.WithMove(t, m))
	})
}

// controlUpdate pauses, resumes or rolls back an update. An inapplicable action does nothing.
func (c *Cluster) controlUpdate(tb TB, action, name string) error {
	tb.Helper()
	svc, ok := c.Store.Read().Services.Get(name)
	if !ok {
		return fmt.Errorf("unknown service %s", name)
	}
	next := model.Shallow(svc)
	switch action {
	case "pause":
		next.UpdateStatus, ok = model.Paused(svc)
	case "resume":
		next.UpdateStatus, ok = model.Resumed(svc, c.now)
	case "rollback":
		if ok = svc.GetPreviousSpec() != nil; ok {
			s := c.Store.Read()
			unfinished := model.UpdateUnfinished(svc, s.TasksOf(svc.GetId()), s.Nodes.Get)
			next = model.RolledBackOnRequest(svc, unfinished, c.now, "rolled back on request")
		}
	}
	if ok {
		c.Do(tb, func(tx *store.Tx) error { return tx.Update(next) })
	}
	return nil
}

func retaining(n int64) *api.Cluster {
	return &api.Cluster{Id: "c", Spec: &api.ClusterSpec{
		Annotations:   &api.Annotations{Name: "default"},
		Orchestration: &api.OrchestrationConfig{TaskHistoryRetentionLimit: n},
	}}
}

// put creates or replaces o.
func put[T store.Object](tx *store.Tx, o T) error {
	if _, ok := store.Get[T](tx.Snapshot, o.GetId()); ok {
		if err := tx.Delete(o); err != nil {
			return err
		}
	}
	return tx.Create(o)
}

func (c *Cluster) node(tb TB, id string, words []string) error {
	tb.Helper()
	n, ok := c.Store.Read().Nodes.Get(id)
	if ok {
		n = model.Shallow(n)
	} else {
		n = &api.Node{
			Id:          id,
			Spec:        &api.NodeSpec{},
			Description: &api.NodeDescription{Hostname: id, Engine: &api.EngineDescription{}},
			Status:      &api.NodeStatus{State: api.NodeStatus_READY},
		}
	}
	n.Spec, n.Description = model.Shallow(n.GetSpec()), model.Shallow(n.GetDescription())
	for _, w := range words {
		k, v, _ := strings.Cut(w, "=")
		if err := setNodeOption(n, k, v); err != nil {
			return err
		}
	}
	c.Do(tb, func(tx *store.Tx) error {
		if ok {
			return tx.Update(n)
		}
		return tx.Create(n)
	})
	return nil
}

func setNodeOption(n *api.Node, k, v string) error {
	resources := &api.Resources{}
	if r := n.GetDescription().GetResources(); r != nil {
		resources = model.Shallow(r)
	}
	switch k {
	case "cpu", "mem":
		amount, err := quantity(k, v)
		if err != nil {
			return err
		}
		if k == "cpu" {
			resources.NanoCpus = amount
		} else {
			resources.MemoryBytes = amount
		}
		n.Description.Resources = resources
	case "generic":
		generic, err := model.ParseGenericResources(v)
		if err != nil {
			return err
		}
		resources.Generic = generic
		n.Description.Resources = resources
	case "host":
		n.Description.Hostname = v
	case "addr":
		n.Status = &api.NodeStatus{State: n.GetStatus().GetState(), Addr: v}
	case "storage":
		return storage(n, v)
	case "state":
		n.Status = &api.NodeStatus{State: api.NodeStatus_State(api.NodeStatus_State_value[strings.ToUpper(v)])}
	case "availability":
		n.Spec.Availability = api.NodeSpec_Availability(api.NodeSpec_Availability_value[strings.ToUpper(v)])
	case "platform":
		os, arch, _ := strings.Cut(v, "/")
		n.Description.Platform = &api.Platform{Os: os, Architecture: arch}
	case "runtime", "log", "network", "driver":
		kind := map[string]string{"runtime": "Runtime", "log": "Log", "network": "Network", "driver": "Volume"}[k]
		engine := model.Shallow(n.GetDescription().GetEngine())
		engine.Plugins = append(append([]*api.PluginDescription(nil), engine.GetPlugins()...), &api.PluginDescription{Type: kind, Name: v})
		n.Description.Engine = engine
	default:
		annotations := &api.Annotations{Labels: map[string]string{}}
		maps.Copy(annotations.Labels, n.GetSpec().GetAnnotations().GetLabels())
		annotations.Labels[k] = v
		n.Spec.Annotations = annotations
	}
	return nil
}

func quantity(k, v string) (int64, error) {
	f, err := strconv.ParseFloat(v, 64)
	if k == "cpu" {
		return int64(f * 1e9), err
	}
	return int64(f * (1 << 30)), err
}
