package guard

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/access/rights"
	"skep/store"
)

func TestPolledResponseIsReusedOnlyForTheSameViewAndState(t *testing.T) {
	t.Parallel()
	const hash = "$apr1$salt$0123456789abcdef"
	g := &Guard{Store: store.NewLocal(store.Config{Now: time.Now})}
	filter := func(caller *rights.Caller, name string) proto.Message {
		t.Helper()
		c, err := g.begin(rights.With(t.Context(), caller), api.Control_GetService_FullMethodName)
		if err != nil {
			t.Fatal(err)
		}
		labels := map[string]string{"traefik.http.middlewares.login.basicauth.users": "admin:" + hash}
		service := &api.Service{Spec: &api.ServiceSpec{Annotations: &api.Annotations{Name: name, Labels: labels}}}
		filtered, err := g.polled.filter(c, g.Store.Read(), &api.GetServiceResponse{Service: service})
		if err != nil {
			t.Fatal(err)
		}
		return filtered
	}
	showsHash := func(m proto.Message) bool { return strings.Contains(m.(*api.GetServiceResponse).String(), hash) }

	first := filter(rights.ReadSocket(), "web")
	if !showsHash(first) || filter(rights.ReadSocket(), "web") != first {
		t.Errorf("the proxy's response %v lacks the hash, or was filtered twice", first)
	}
	if showsHash(filter(&rights.Caller{Rights: &skep.Rights{Role: skep.Rights_READ}}, "web")) {
		t.Error("a reader got the proxy's response")
	}
	if filter(rights.ReadSocket(), "db") == first {
		t.Error("the response for another service was reused")
	}
	if err := g.Store.Update(t.Context(), func(tx *store.Tx) error { return tx.Create(&api.Node{Id: "node"}) }); err != nil {
		t.Fatal(err)
	}
	if filter(rights.ReadSocket(), "web") == first {
		t.Error("a response outlived a change of the store")
	}
}
