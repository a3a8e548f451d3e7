package cli

import (
	"context"
	"sync"

	"skep/api"
	"skep/api/skep"
)

// swarmFacts is what a command knows of the swarm before it changes a stack. Each fact is read when it is first needed,
// and only once, because every call costs a round trip to a server that may be far away.
type swarmFacts struct {
	// stack is set as soon as the files have given the name, before any fact about the stack is read.
	stack string
	// requestedNode is the ID of the node that --node names, or "".
	requestedNode string
	// toldOfSilence is set once the user knows that the command waits for a machine.
	toldOfSilence bool

	// localNode returns the ID of the node on this machine.
	localNode func() (string, error)
	// rights returns those of the caller, or nil if the manager does not tell. The connection must be open.
	rights func() *skep.Rights
	nodes  func() ([]*api.Node, error)
	// specs returns those of the stack's services, by name.
	specs func() (map[string]*api.ServiceSpec, error)
	// deploys returns those of the stack, oldest first.
	deploys func() ([]*skep.StackDeploy, error)
	// history returns nil if the stack has none.
	history func() (*skep.ListStackRevisionsResponse, error)
}

func (a *app) newSwarmFacts(ctx context.Context, stack string) *swarmFacts {
	f := &swarmFacts{stack: stack}
	f.localNode = sync.OnceValues(func() (string, error) { return a.localNodeID(ctx) })
	f.rights = sync.OnceValue(func() *skep.Rights { return a.conn.rights(ctx) })
	f.nodes = sync.OnceValues(func() ([]*api.Node, error) { return a.conn.allNodes(ctx) })
	f.specs = sync.OnceValues(func() (map[string]*api.ServiceSpec, error) { return a.conn.specsOfStack(ctx, f.stack) })
	f.deploys = sync.OnceValues(func() ([]*skep.StackDeploy, error) { return a.listDeploys(ctx, f.stack) })
	f.history = sync.OnceValues(func() (*skep.ListStackRevisionsResponse, error) { return a.revisionsOf(ctx, f.stack) })
	return f
}

// storedDeploys returns the deploys of the stack, or nil if the leader supplies none.
func (f *swarmFacts) storedDeploys() []*skep.StackDeploy {
	deploys, _ := f.deploys()
	return deploys
}

// rights returns those of the caller, or nil if the manager does not tell. The connection must be open.
func (c *connection) rights(ctx context.Context) *skep.Rights {
	user, _ := skep.NewUsersClient(c.grpc).WhoAmI(ctx, &skep.WhoAmIRequest{})
	return user.GetRights()
}

// isRestricted reports whether the caller is known to be no admin. The audit log records denials, so such a user does
// not try an admin's requests.
func isRestricted(rights *skep.Rights) bool {
	return rights != nil && rights.GetRole() != skep.Rights_ADMIN
}

func (c *connection) allNodes(ctx context.Context) ([]*api.Node, error) {
	control, err := c.control()
	if err != nil {
		return nil, err
	}
	listed, err := control.ListNodes(ctx, &api.ListNodesRequest{})
	return listed.GetNodes(), err
}

func (c *connection) specsOfStack(ctx context.Context, stack string) (map[string]*api.ServiceSpec, error) {
	control, err := c.control()
	if err != nil {
		return nil, err
	}
	services, err := stackServices(ctx, control, stack)
	specs := map[string]*api.ServiceSpec{}
	for _, s := range services {
		specs[serviceName(s)] = s.Spec
	}
	return specs, err
}
