package transfer_test

import (
	"fmt"
	"strings"
	"testing"

	"skep/api"
	"skep/api/skep"
	"skep/internal/data/transfer"
	"skep/internal/state/pair"
	"skep/store"
)

func TestUnpairedNodeIsToldWhichHalfIsMissing(t *testing.T) {
	for want, plugins := range map[string][]*api.PluginDescription{
		"install Skep there":               nil,
		"its Docker Engine has not joined": {pair.EnginePlugin()},
	} {
		s := store.NewLocal(store.Config{})
		node := &api.Node{
			Id: "a", Spec: &api.NodeSpec{}, Status: &api.NodeStatus{State: api.NodeStatus_READY},
			Description: &api.NodeDescription{Engine: &api.EngineDescription{Plugins: plugins}},
		}
		if err := s.Update(t.Context(), func(tx *store.Tx) error { return tx.Create(node) }); err != nil {
			t.Fatal(err)
		}
		_, err := transfer.MachineOf(s.Read(), &skep.MoveEndpoint{NodeId: "a", Hostname: "a"})
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
