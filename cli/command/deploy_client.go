package command

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/grpc"

	"skep/api/skep"
	"skep/internal/stack/deploy/deployclient"
)

// DeployClient returns a client that can read what the swarm has of a stack. A deploy also needs its Upload and Report.
func (a *App) DeployClient() *deployclient.Client {
	return &deployclient.Client{
		Conn: CurrentConn{a.Conn}, Retrying: patientConn{CurrentConn{a.Conn}},
		IsRemote: a.Conn.IsRemote, LocalNodeID: a.localNodeID, ListDeploys: a.listDeploys,
		Progress: a.Err,
	}
}

// patientConn is CurrentConn, and repeats a request that the swarm cannot handle yet. A failure to connect is final.
type patientConn struct{ CurrentConn }

func (c patientConn) Invoke(ctx context.Context, method string, request, response any, options ...grpc.CallOption) error {
	conn, err := c.Dial()
	if err != nil {
		return err
	}
	return RetryingConn{conn, c.Notices}.Invoke(ctx, method, request, response, options...)
}

// StoredDeploys returns the deploys of a stack, oldest first, or nil if the leader supplies none.
func (a *App) StoredDeploys(ctx context.Context, stack string) []*skep.StackDeploy {
	deploys, _ := a.listDeploys(ctx, stack)
	return deploys
}

func (a *App) listDeploys(ctx context.Context, stack string) ([]*skep.StackDeploy, error) {
	records, err := a.Conn.Deploys()
	if err != nil {
		return nil, err
	}
	var listed *skep.ListDeploysResponse
	err = a.Conn.Promptly(ctx, func(ctx context.Context) (err error) {
		listed, err = records.ListDeploys(ctx, &skep.ListDeploysRequest{Stack: stack})
		return err
	})
	return listed.GetDeploys(), err
}

// localNodeID returns the ID of the node on this machine. It waits while a new machine is being paired, because that
// changes the ID, and a service that is pinned to the first one would never start.
func (a *App) localNodeID(ctx context.Context) (string, error) {
	conn, err := a.Conn.Dial()
	if err != nil {
		return "", err
	}
	const patience, usualTime, interval = 15 * time.Second, 3 * time.Second, 100 * time.Millisecond
	limit, slow := time.After(patience), time.After(usualTime)
	for {
		node, err := skep.NewLocalClient(conn).Status(ctx, &skep.StatusRequest{})
		if !node.GetAwaitsPairing() {
			a.Conn.node = node
			return node.GetNodeId(), err
		}
		select {
		case <-time.After(interval): // the next call notices a cancellation
		case <-slow:
			fmt.Fprintf(a.Err, "Waiting up to %s for this machine's Docker Engine to join the swarm\n", patience-usualTime)
		case <-limit:
			a.Warn("this machine's Docker Engine has not joined the swarm, so a service that mounts a folder of the project cannot start; " +
				"see 'swarmctl cluster health' before you deploy one")
			return node.GetNodeId(), nil
		}
	}
}
