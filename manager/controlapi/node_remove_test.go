package controlapi_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"math/big"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/ca"
	"skep/internal/state"
	"skep/model"
	"skep/rpc"
	"skep/store"
)

// Removal orphans every task of the node, even if they do not fit in one transaction.
func TestRemoveNodeOrphansTasksInBatches(t *testing.T) {
	t.Parallel()
	s := newStore(t, `
		cluster id: "c" spec { annotations { name: "default" } }
		node    id: "n" status { state: DOWN }`)
	const tasks = 1000
	runOn(t, s, "n", tasks, 10<<10)
	before := s.Read().Version()
	if _, err := newServer(s).RemoveNode(t.Context(), &api.RemoveNodeRequest{NodeId: "n"}); err != nil {
		t.Fatal(err)
	}
	if got := countOrphans(s, "n"); got != tasks {
		t.Errorf("%d tasks were given up, want %d", got, tasks)
	}
	if transactions := s.Read().Version() - before; transactions < tasks*10/1024 {
		t.Errorf("%d transactions carried %d tasks of 10 KiB", transactions, tasks)
	}
}

// Repeating the request completes a removal that was interrupted after its first transaction.
func TestInterruptedRemoveNodeCanBeRepeated(t *testing.T) {
	t.Parallel()
	s := newStore(t, `cluster id: "c" spec { annotations { name: "default" } }`)
	runOn(t, s, "n", 200, 0)
	server := newServer(s)
	if _, err := server.RemoveNode(t.Context(), &api.RemoveNodeRequest{NodeId: "n"}); err != nil {
		t.Fatal(err)
	}
	if got := countOrphans(s, "n"); got != 200 {
		t.Errorf("%d tasks were given up, want 200", got)
	}
	if _, err := server.RemoveNode(t.Context(), &api.RemoveNodeRequest{NodeId: "n"}); model.KindOf(err) != model.NotFound {
		t.Errorf("a node that is gone: got %v, want NotFound", err)
	}
}

// Each removed node is stored as a separate object. Cluster responses merge these with the
// cluster's own blacklist.
func TestRemovedNodeIsRecordedUntilCertificateExpires(t *testing.T) {
	t.Parallel()
	s := newStore(t, `
		cluster id: "c" spec { annotations { name: "default" } } blacklisted_certificates { key: "listed" value { expiry { seconds: 7 } } }
		node    id: "n" status { state: DOWN }
		node    id: "young" status { state: DOWN }
		node    id: "odd" status { state: DOWN } certificate { certificate: "no PEM" }
		node    id: "brief" status { state: DOWN }`)
	expiry := now().Add(ca.DefaultLifetime)
	for id, end := range map[string]time.Time{"n": expiry, "brief": now().Add(time.Hour)} {
		_, err := store.Edit(t.Context(), s, id, nil, func(n *api.Node) error {
			n.Certificate = &api.Certificate{Certificate: certificate(t, now(), end)}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	server := newServer(s)
	for _, id := range []string{"n", "young", "odd", "brief"} {
		if _, err := server.RemoveNode(t.Context(), &api.RemoveNodeRequest{NodeId: id}); err != nil {
			t.Fatal(err)
		}
	}
	if c, _ := s.Read().Clusters.Get("c"); len(c.GetBlacklistedCertificates()) != 1 || c.GetMeta().GetVersion().GetIndex() != 1 {
		t.Errorf("the cluster object was written: %v", c)
	}
	resp, err := server.GetCluster(t.Context(), &api.GetClusterRequest{ClusterId: "c"})
	if err != nil {
		t.Fatal(err)
	}
	list, err := server.ListClusters(t.Context(), &api.ListClustersRequest{})
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []*api.Cluster{resp.GetCluster(), list.GetClusters()[0]} {
		refused := c.GetBlacklistedCertificates()
		if len(refused) != 5 || refused["listed"].GetExpiry().GetSeconds() != 7 {
			t.Errorf("refused are %v", refused)
		}
		for _, id := range []string{"n", "brief"} { // an earlier certificate may expire later
			if got := refused[id].GetExpiry().AsTime(); !got.Equal(expiry) {
				t.Errorf("the certificates of node %s end %v, want %v", id, got, expiry)
			}
		}
		if got := refused["young"].GetExpiry().AsTime(); !got.Equal(now()) {
			t.Errorf("a node without a certificate was recorded as %v", got)
		}
		if refused["odd"] == nil || refused["odd"].GetExpiry() != nil {
			t.Errorf("a certificate that cannot be read: %v, want one that is refused for ever", refused["odd"])
		}
	}
	members := rpc.NewMembers(s, "c")
	for id, want := range map[string]bool{"n": true, "young": true, "odd": true, "listed": true, "other": false} {
		if _, _, removed := members.Node(id); removed != want {
			t.Errorf("node %s: removed %t, want %t", id, removed, want)
		}
	}
}

// The thousandth removal writes as much as the first.
func TestRemoveNodeCostIsConstant(t *testing.T) {
	t.Parallel()
	s := newStore(t, `cluster id: "c" spec { annotations { name: "default" } }`)
	server := newServer(s)
	var sizes []int
	for i := range 200 {
		err := s.Update(t.Context(), func(tx *store.Tx) error {
			return tx.Create(&api.Node{Id: fmt.Sprintf("n%03d", i), Status: &api.NodeStatus{State: api.NodeStatus_DOWN}})
		})
		if err != nil {
			t.Fatal(err)
		}
		_, sub := s.Subscribe(100, store.AllKey())
		if _, err := server.RemoveNode(t.Context(), &api.RemoveNodeRequest{NodeId: fmt.Sprintf("n%03d", i)}); err != nil {
			t.Fatal(err)
		}
		size := 0
		events, _ := sub.Take()
		for _, e := range events {
			for _, c := range e.Changes {
				if c.New != nil {
					size += proto.Size(c.New)
				}
			}
		}
		sub.Close()
		sizes = append(sizes, size)
	}
	if first, last := sizes[1], sizes[len(sizes)-1]; last > first+16 || last == 0 { // allow for longer varints
		t.Errorf("the second removal wrote %d bytes, the last one %d", first, last)
	}
}

// A user resource named after a node neither blocks its removal nor counts as a removal record.
func TestRemoveNodeWithConflictingResourceName(t *testing.T) {
	t.Parallel()
	s := newStore(t, `
		cluster   id: "c" spec { annotations { name: "default" } }
		extension id: "e" annotations { name: "route" }
		resource  id: "r" annotations { name: "n" } kind: "route"
		node      id: "n" status { state: DOWN }`)
	members := rpc.NewMembers(s, "c")
	if _, known, removed := members.Node("n"); !known || removed {
		t.Errorf("before: known %t, removed %t", known, removed)
	}
	server := newServer(s)
	if _, err := server.RemoveNode(t.Context(), &api.RemoveNodeRequest{NodeId: "n"}); err != nil {
		t.Fatal(err)
	}
	if _, known, removed := members.Node("n"); known || !removed {
		t.Errorf("after: known %t, removed %t", known, removed)
	}
	if r, ok := s.Read().Resources.Named("n"); !ok || r.GetId() != "r" {
		t.Errorf("the user's resource: %v", r)
	}
}

// Removed-node records can be read through the resource API but not written.
func TestInternalResourcesAreReadOnly(t *testing.T) {
	t.Parallel()
	s := newStore(t, `
		cluster   id: "c" spec { annotations { name: "default" } }
		extension id: "e" annotations { name: "route" }
		resource  id: "r" annotations { name: "r" } kind: "route"
		node      id: "n" status { state: DOWN }`)
	server := newServer(s)
	if _, err := server.RemoveNode(t.Context(), &api.RemoveNodeRequest{NodeId: "n"}); err != nil {
		t.Fatal(err)
	}
	before := stateOf(s)
	extension, _ := s.Read().Extensions.Named(state.RemovedNodeKind)
	for method, request := range map[string]string{
		"CreateResource":  `annotations { name: "x" } kind: "skep.removed-node"`,
		"UpdateResource":  `resource_id: "n" resource_version { index: 2 } annotations { name: "n" }`,
		"RemoveResource":  `resource_id: "n"`,
		"CreateExtension": `annotations { name: "skep.other" }`,
		"RemoveExtension": fmt.Sprintf(`extension_id: %q`, extension.GetId()),
	} {
		if _, err := call(t, server, method, request); model.KindOf(err) != model.Invalid {
			t.Errorf("%s: got %v, want Invalid", method, err)
		}
	}
	if stateOf(s) != before {
		t.Error("a rejected request changed the store")
	}
	for request, want := range map[string]string{``: "[r]", `filters { kind: "skep.removed-node" }`: "[n]", `filters { kind: "route" }`: "[r]"} {
		if answer, err := call(t, server, "ListResources", request); err != nil || formatMessage(answer) != want {
			t.Errorf("ListResources %s: %v, %v, want %s", request, answer, err, want)
		}
	}
	if answer, err := call(t, server, "GetResource", `resource_id: "n"`); err != nil || !strings.Contains(formatMessage(answer), "skep.v1.RemovedNode") {
		t.Errorf("GetResource: %v, %v", answer, err)
	}
}

// runOn stores n running tasks of a node, with labels of size bytes each.
func runOn(t *testing.T, s *store.Store, node string, n, size int) {
	t.Helper()
	for i := range n {
		err := s.Update(t.Context(), func(tx *store.Tx) error {
			return tx.Create(&api.Task{
				Id:          fmt.Sprintf("t%d", i),
				NodeId:      node,
				Annotations: &api.Annotations{Labels: map[string]string{"filler": string(make([]byte, size))}},
				Status:      &api.TaskStatus{State: api.TaskState_RUNNING},
			})
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}

func countOrphans(s *store.Store, node string) int {
	n := 0
	for t := range s.Read().TasksOn(node) {
		if t.GetStatus().GetState() == api.TaskState_ORPHANED {
			n++
		}
	}
	return n
}

func certificate(t *testing.T, begin, expiry time.Time) []byte {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(1), NotBefore: begin, NotAfter: expiry}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
}
