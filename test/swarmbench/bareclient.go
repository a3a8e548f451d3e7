package main

import (
	"context"
	"crypto/rand"
	"sync"
	"time"

	"skep/api"
	"skep/ca"
	"skep/client"
	"skep/internal/sys/vfs"
	"skep/model"
)

// authority issues certificates for the baseline server and its clients.
type authority struct {
	root    *ca.Root
	signer  *ca.Signer
	cluster string
}

func newAuthority(dir string) (*authority, error) {
	root, key, err := ca.NewRoot(time.Now())
	if err != nil {
		return nil, err
	}
	signer, err := ca.NewSigner(root, key)
	if err != nil {
		return nil, err
	}
	y := &authority{root: root, signer: signer, cluster: model.NewID(rand.Reader)}
	cert, err := y.issue(api.NodeRole_MANAGER)
	if err != nil {
		return nil, err
	}
	return y, ca.NewFiles(vfs.OS(), dir).Save(root, cert)
}

func (y *authority) issue(role api.NodeRole) (*ca.Certificate, error) {
	key, err := ca.NewKey()
	if err != nil {
		return nil, err
	}
	request, err := key.Request()
	if err != nil {
		return nil, err
	}
	chain, err := y.signer.Sign(request, ca.Subject{NodeID: model.NewID(rand.Reader), Org: y.cluster, Role: role}, time.Now(), time.Hour)
	if err != nil {
		return nil, err
	}
	return ca.NewCertificate(y.root, chain, key)
}

// heartbeat is the default heartbeat period of a swarm.
const heartbeat = 5 * time.Second

// connect opens n connections with three streams and a heartbeat each.
func (y *authority) connect(ctx context.Context, addr string, n int) (*sync.WaitGroup, error) {
	clients := &sync.WaitGroup{}
	for range n {
		cert, err := y.issue(api.NodeRole_WORKER)
		if err != nil {
			return clients, err
		}
		conn, err := client.Dial(addr, ca.NewIdentity(y.root, cert, nil).ClientCredentials(ca.ManagerOU))
		if err != nil {
			return clients, err
		}
		d := api.NewDispatcherClient(conn)
		session, err := d.Session(ctx, &api.SessionRequest{})
		if err == nil {
			_, err = session.Recv()
		}
		assignments, err2 := d.Assignments(ctx, &api.AssignmentsRequest{})
		if err2 == nil {
			_, err2 = assignments.Recv()
		}
		tasks, err3 := d.Tasks(ctx, &api.TasksRequest{})
		if err3 == nil {
			_, err3 = tasks.Recv()
		}
		for _, err := range []error{err, err2, err3} {
			if err != nil {
				_ = conn.Close()
				return clients, err
			}
		}
		clients.Go(func() {
			defer conn.Close()
			for sleep(ctx, heartbeat) == nil {
				if _, err := d.Heartbeat(ctx, &api.HeartbeatRequest{}); err != nil {
					return
				}
			}
		})
	}
	return clients, nil
}
