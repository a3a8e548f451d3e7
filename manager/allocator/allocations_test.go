package allocator

import (
	"fmt"
	"testing"

	"pgregory.net/rapid"

	"skep/api"
	"skep/model"
	"skep/store"
	"skep/store/storetest"
)

func TestAllocationsMatchRebuild(t *testing.T) {
	t.Parallel()
	storetest.CheckView(t, func() store.View { return &allocations{} }, storetest.AnyWrite, randomAllocation)
}

// randomAllocation adds or releases an allocation on an existing task, service or node.
func randomAllocation(t *rapid.T, tx *store.Tx) {
	attachments := func() []*api.NetworkAttachment {
		var all []*api.NetworkAttachment
		for i := range rapid.IntRange(0, 2).Draw(t, "networks") {
			address := fmt.Sprintf("10.0.%d.%d/24", i, rapid.IntRange(1, 3).Draw(t, "address"))
			all = append(all, &api.NetworkAttachment{Network: &api.Network{Id: fmt.Sprint("network", i)}, Addresses: []string{address}})
		}
		return all
	}
	var err error
	switch rapid.IntRange(0, 2).Draw(t, "who") {
	case 0:
		for o := range tx.Tasks.All() {
			o = model.Shallow(o)
			o.Networks = attachments()
			err = tx.Update(o)
			break
		}
	case 1:
		for o := range tx.Nodes.All() {
			o = model.Shallow(o)
			o.Attachments = attachments()
			err = tx.Update(o)
			break
		}
	default:
		for o := range tx.Services.All() {
			o = model.Shallow(o)
			o.Endpoint = &api.Endpoint{Ports: []*api.PortConfig{{PublishedPort: uint32(rapid.IntRange(80, 82).Draw(t, "port"))}}}
			for _, at := range attachments() {
				o.Endpoint.VirtualIps = append(o.Endpoint.VirtualIps, &api.Endpoint_VirtualIP{NetworkId: at.GetNetwork().GetId(), Addr: at.GetAddresses()[0]})
			}
			err = tx.Update(o)
			break
		}
	}
	if err != nil {
		t.Fatal(err)
	}
}

func TestWaitQueuesAreFIFO(t *testing.T) {
	t.Parallel()
	bread, wine := &blocker{queue: "bread"}, &blocker{queue: "wine"}
	w := waiting{}
	w.drop(key{id: "nobody"})
	for _, id := range []string{"a", "b", "c", "a"} {
		w.put(key{id: id}, bread)
	}
	w.put(key{id: "a"}, wine, bread)
	w.put(key{id: "b"}, wine)
	w.drop(key{id: "b"})
	for _, of := range []string{"bread", "wine"} {
		var got []string
		for k, ok := w.first(of); ok; k, ok = w.first(of) {
			got = append(got, k.id)
			w.drop(k)
			if k.id == "a" {
				w.put(k, wine)
			}
			if of == "wine" {
				w.drop(k)
			}
		}
		if want := map[string]string{"bread": "[a c]", "wine": "[a]"}[of]; fmt.Sprint(got) != want {
			t.Errorf("for %s served %v, want %s", of, got, want)
		}
	}
	if len(w.queues)+len(w.at) > 0 {
		t.Errorf("%v are left, want none", w.at)
	}
}
