package pairingserver_test

import (
	"context"
	cryptorand "crypto/rand"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/ca"
	"skep/internal/machine/pairing/pairingserver"
	"skep/internal/state/pair"
	"skep/internal/testing/inproc"
	"skep/manager/allocator"
	"skep/manager/controlapi"
	"skep/manager/dispatcher"
	"skep/manager/orchestrator"
	"skep/manager/scheduler"
	"skep/model"
	"skep/rpc"
	"skep/store"
	"skep/store/loop"
)

// cluster is a leader with the swarmd nodes "manager" and "worker" and the engines "e1"
// and "e2". All have a session, and none is paired.
type cluster struct {
	*testing.T
	store      *store.Store
	dispatcher *dispatcher.Dispatcher
	control    *controlapi.Server
	server     *pairingserver.Server

	mu       sync.Mutex
	sessions map[string]*api.SessionMessage // the latest, by node
}

func run(t *testing.T, test func(*cluster)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{T: t, store: store.NewLocal(store.Config{Freeze: true}), sessions: map[string]*api.SessionMessage{}}
		defer c.store.CheckFrozen()
		c.control = controlapi.New(controlapi.Config{Store: c.store, NewID: cryptorand.Text, Members: func() []*api.RaftMember {
			return []*api.RaftMember{{RaftId: 1, NodeId: "manager"}}
		}})
		c.dispatcher = dispatcher.New(dispatcher.Config{Store: c.store, NodeID: "manager", NewID: cryptorand.Text,
			Peers: func() ([]*api.WeightedPeer, <-chan struct{}) {
				return []*api.WeightedPeer{{Peer: &api.Peer{NodeId: "manager", Addr: "192.0.2.1:4242"}}}, nil
			}})
		c.server = &pairingserver.Server{Store: c.store, ClusterID: "c", Challenge: c.dispatcher.Challenge}
		c.server.Members = func() []*api.RaftMember { return nil }
		c.server.RemoveNode = func(ctx context.Context, id string) error {
			_, err := c.control.RemoveNode(ctx, &api.RemoveNodeRequest{NodeId: id, Force: true})
			return err
		}
		c.create(&api.Cluster{}, `id: "c" spec { dispatcher { heartbeat_period { seconds: 60 } } } root_ca { join_tokens { worker: "W" manager: "M" } }`)
		const engine = ` description { resources { memory_bytes: 1000000000 } }`
		const swarmd = ` description { resources { memory_bytes: 1000000000 } engine { plugins { type: "Runtime" name: "process" } } }`
		c.create(&api.Node{}, `id: "manager" role: MANAGER spec { desired_role: MANAGER annotations { labels { key: "a" value: "swarmd" } labels { key: "b" value: "swarmd" } } }`+swarmd)
		c.create(&api.Node{}, `id: "worker" spec {}`+swarmd)
		c.create(&api.Node{}, `id: "e1" spec { annotations { labels { key: "b" value: "engine" } } }`+engine)
		c.create(&api.Node{}, `id: "e2" spec {}`+engine)
		go c.dispatcher.Run(t.Context())
		go loop.NewRunner(loop.Config{
			Store: c.store, NewID: cryptorand.Text, Rand: rand.New(rand.NewPCG(1, 1)), Now: time.Now,
			Loops: []loop.Any{pairingserver.Loop(), orchestrator.Loop(), allocator.Loop(), scheduler.Loop()},
		}).Run(t.Context())
		synctest.Wait()
		for n := range c.store.Read().Nodes.All() {
			stream := must(c.connect(n.Id).Session(t.Context(), &api.SessionRequest{}))
			go func() {
				for m, err := stream.Recv(); err == nil; m, err = stream.Recv() {
					c.mu.Lock()
					c.sessions[n.Id] = m
					c.mu.Unlock()
				}
			}()
		}
		synctest.Wait()
		test(c)
	})
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func parse[M proto.Message](m M, text string) M { return must(m, prototext.Unmarshal([]byte(text), m)) }

// settle lets the loops finish, in fake time.
func settle() {
	<-time.After(time.Second)
	synctest.Wait()
}

func (c *cluster) create(o store.Object, text string) {
	must(c.store.Propose(func(tx *store.Tx) error { return tx.Create(parse(o, text)) }))
}

// edit changes a stored node directly.
func (c *cluster) edit(id string, f func(*api.Node)) {
	n := proto.CloneOf(c.stored(id))
	f(n)
	must(c.store.Propose(func(tx *store.Tx) error { return tx.Update(n) }))
	settle()
}

func (c *cluster) stored(id string) *api.Node {
	n, _ := c.store.Read().Nodes.Get(id)
	return n
}

func (c *cluster) get(id string) *api.Node {
	return proto.CloneOf(must(c.control.GetNode(c.Context(), &api.GetNodeRequest{NodeId: id})).Node)
}

func (c *cluster) update(n *api.Node) error {
	_, err := c.control.UpdateNode(c.Context(), &api.UpdateNodeRequest{NodeId: n.Id, NodeVersion: n.Meta.Version, Spec: n.Spec})
	return err
}

func (c *cluster) as(id string) context.Context {
	return rpc.WithCaller(c.Context(), rpc.Identity{NodeID: id, Roles: []string{ca.OU(c.stored(id).GetRole())}})
}

func (c *cluster) connect(id string) api.DispatcherClient {
	conn := &inproc.Conn{Admit: func(ctx context.Context) context.Context { return rpc.WithCaller(ctx, rpc.Identity{NodeID: id}) }}
	api.RegisterDispatcherServer(conn, c.dispatcher)
	return api.NewDispatcherClient(conn)
}

func (c *cluster) session(id string) *api.SessionMessage {
	synctest.Wait()
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.sessions[id]
}

// challenge returns the challenge that a node has received, or "".
func (c *cluster) challenge(id string) string {
	for _, m := range c.session(id).GetManagers() {
		if challenge, ok := strings.CutPrefix(m.Peer.NodeId, pair.ChallengePrefix); ok {
			return challenge
		}
	}
	return ""
}

func request(engine, proof string) *skep.PairRequest {
	return &skep.PairRequest{EngineNodeId: engine, Proof: proof, EngineSocket: "/engine.sock", ApiSocket: "/skep.sock", ApiSocketId: "1"}
}

// pair runs both steps of the handshake.
func (c *cluster) pair(swarmd string, r *skep.PairRequest) {
	c.Helper()
	c.equal("paired without proof", must(c.server.Pair(c.as(swarmd), r)).Paired, false)
	r.Proof = c.challenge(r.EngineNodeId)
	c.equal("paired with proof", must(c.server.Pair(c.as(swarmd), r)).Paired, true)
	settle()
}

// service creates a service with one replica of the given task.
func (c *cluster) service(name, task string) {
	c.create(&api.Service{}, `id: "`+name+`" spec { annotations { name: "`+name+`" } replicated { replicas: 1 } task {`+task+`} }`)
	settle()
}

// task returns the one task of a service that is meant to run, as clients see it.
func (c *cluster) task(service string) *api.Task {
	c.Helper()
	r := parse(&api.ListTasksRequest{}, `filters { service_ids: "`+service+`" desired_states: [READY, RUNNING] }`)
	tasks := must(c.control.ListTasks(c.Context(), r)).Tasks
	if len(tasks) != 1 {
		c.Fatalf("service %s has %d tasks, want 1", service, len(tasks))
	}
	return tasks[0]
}

// sentMount returns the source of a task's first mount, as its node receives it.
func (c *cluster) sentMount(t *api.Task) string {
	stream := must(c.connect(t.NodeId).Assignments(c.Context(), &api.AssignmentsRequest{SessionId: c.session(t.NodeId).SessionId}))
	for _, change := range must(stream.Recv()).Changes {
		if sent := change.Assignment.GetTask(); sent.GetId() == t.Id {
			return sent.Spec.GetContainer().Mounts[0].Source
		}
	}
	return ""
}

func (c *cluster) equal(what string, got, want any) {
	c.Helper()
	if got != want {
		c.Errorf("%s: got %v, want %v", what, got, want)
	}
}

func (c *cluster) fails(err error, kind model.Kind, text string) {
	c.Helper()
	if err == nil || model.KindOf(err) != kind || !strings.Contains(err.Error(), text) {
		c.Errorf("got %v, want an error of kind %v with %q", err, kind, text)
	}
}
