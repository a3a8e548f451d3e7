package pairingnode

import (
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"

	"skep/internal/engine/localengine"
	"skep/internal/testing/fakeengine"
)

func startFakeEngine(t *testing.T, serve http.HandlerFunc) *localengine.Engine {
	t.Helper()
	engine, err := localengine.New(fakeengine.Start(t, "1.41", "1.52", serve).Socket)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = engine.Close() })
	return engine
}

// leavingEngine has one container on an attachable bridge, and loses what Docker loses when it leaves its swarm.
type leavingEngine struct {
	mu sync.Mutex
	// refuses is a part of the requests that fail.
	refuses          string
	joined, resolves bool
	name             string
	networks         map[string]*network.EndpointSettings
	// stored is swarmd's record, as JSON.
	stored []byte
}

func newLeavingEngine() *leavingEngine {
	endpoint := &network.EndpointSettings{Aliases: []string{"db"}, IPAddress: netip.MustParseAddr("172.20.0.2")}
	return &leavingEngine{
		joined: true, resolves: true, name: "shop-db-1", stored: []byte("{}"),
		networks: map[string]*network.EndpointSettings{"shared": endpoint, "shop_default": {}},
	}
}

func (e *leavingEngine) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	e.mu.Lock()
	defer e.mu.Unlock()
	_, path, _ := strings.Cut(r.URL.Path[1:], "/")
	if e.refuses != "" && strings.Contains(r.URL.RequestURI()+"$", e.refuses) {
		http.Error(w, `{"message":"refused"}`, http.StatusInternalServerError)
		return
	}
	var reply any
	switch path {
	case "info":
		reply = json.RawMessage(`{"DockerRootDir":"/absent","Swarm":{"LocalNodeState":"inactive"}}`)
		if e.joined {
			reply = json.RawMessage(`{"DockerRootDir":"/absent","Swarm":{"LocalNodeState":"active","NodeID":"n"}}`)
		}
	case "networks":
		reply = json.RawMessage(`[{"Name":"shared","Scope":"local","Attachable":true},{"Name":"shop_default","Scope":"local"}]`)
	case "containers/json":
		settings := &container.NetworkSettingsSummary{Networks: e.networks}
		reply = []container.Summary{{ID: "c", Names: []string{"/" + e.name}, State: container.StateRunning, NetworkSettings: settings}}
	case "containers/c/json":
		reply = container.InspectResponse{NetworkSettings: &container.NetworkSettings{Networks: e.networks}}
	case "containers/c/rename":
		e.name = r.FormValue("name")
		e.resolves = e.resolves || !e.joined
	case "networks/shared/connect":
		var request network.ConnectRequest
		_ = json.NewDecoder(r.Body).Decode(&request)
		request.EndpointConfig.IPAddress = netip.MustParseAddr("172.20.0.2")
		e.networks["shared"] = request.EndpointConfig
	case "swarm/leave":
		if e.joined {
			e.joined, e.resolves = false, false
			delete(e.networks, "shared")
		}
	}
	_ = json.NewEncoder(w).Encode(reply)
}

func (e *leavingEngine) edit(change func()) {
	e.mu.Lock()
	defer e.mu.Unlock()
	change()
}

// startSwarmd returns a Repair that knows only what an earlier one has stored.
func (e *leavingEngine) startSwarmd(t *testing.T) *Repair {
	t.Helper()
	edit := func(edit func(*PendingRepair) bool) error {
		var pending PendingRepair
		err := json.Unmarshal(e.stored, &pending)
		if err == nil && edit(&pending) {
			e.stored, err = json.Marshal(pending)
		}
		return err
	}
	return &Repair{Engine: startFakeEngine(t, e.ServeHTTP), Edit: edit, Log: slog.New(slog.DiscardHandler)}
}

func (e *leavingEngine) expectRepaired(t *testing.T, r *Repair) {
	t.Helper()
	e.mu.Lock()
	defer e.mu.Unlock()
	shared := e.networks["shared"]
	if !e.resolves || e.name != "shop-db-1" || shared == nil || !slices.Equal(shared.Aliases, []string{"db"}) {
		t.Errorf("%s resolves: %t, and has the endpoint %+v", e.name, e.resolves, shared)
	}
	if pending := r.load(t.Context()); !pending.Began.IsZero() {
		t.Errorf("still pending: %+v", pending)
	}
}

func TestLeaveRepairsEvenIfTheDiskIsFull(t *testing.T) {
	t.Parallel()
	e := newLeavingEngine()
	r := e.startSwarmd(t)
	r.Edit = func(func(*PendingRepair) bool) error { return errors.New("no space left") }
	if advice, err := r.Leave(t.Context(), "n"); err != nil || len(advice) > 0 {
		t.Fatalf("got %q and %v", advice, err)
	}
	e.expectRepaired(t, r)
}

func TestInterruptedRepairIsFinished(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"shop-db-1", "shop-db-1" + renamedSuffix} {
		e := newLeavingEngine()
		if err := e.startSwarmd(t).recordAndLeave(t.Context()); err != nil {
			t.Fatal(err)
		}
		e.edit(func() { e.name = name })
		r := e.startSwarmd(t)
		r.Resume(t.Context())
		e.expectRepaired(t, r)
	}
}

func TestFailedRepairIsRepeatedOnlyAfterTheJoin(t *testing.T) {
	t.Parallel()
	for refused, want := range map[string]string{
		"connect":         "'docker network connect --alias db shared shop-db-1'",
		"name=shop-db-1$": "'docker rename shop-db-1.skep-renamed shop-db-1 && docker restart shop-db-1'",
	} {
		e := newLeavingEngine()
		e.refuses = refused
		r := e.startSwarmd(t)
		if advice, err := r.Leave(t.Context(), "n"); err != nil || !strings.Contains(fmt.Sprint(advice), want) {
			t.Fatalf("got %q and %v, want %s", advice, err, want)
		}
		if advice := r.beforeJoin(t.Context(), Membership{}); len(advice) > 0 {
			t.Errorf("the join waited for another attempt: %q", advice)
		}
		e.edit(func() { e.joined, e.refuses = true, "" })
		r.whilePaired(t.Context())
		e.expectRepaired(t, r)
	}
}

func TestRepairThatKeepsFailingEnds(t *testing.T) {
	t.Parallel()
	e := newLeavingEngine()
	e.refuses = "connect"
	r := e.startSwarmd(t)
	if _, err := r.Leave(t.Context(), "n"); err != nil {
		t.Fatal(err)
	}
	for range repairAttempts - 1 {
		r.whilePaired(t.Context())
	}
	if pending := r.load(t.Context()); !pending.Began.IsZero() {
		t.Errorf("still pending: %+v", pending)
	}
}

// Otherwise a much later leave would restore an endpoint that its user has removed.
func TestLeaveThatHasNotHappenedIsForgotten(t *testing.T) {
	t.Parallel()
	e := newLeavingEngine()
	e.refuses = "leave"
	r := e.startSwarmd(t)
	if _, err := r.Leave(t.Context(), "n"); err == nil {
		t.Fatal("the engine has left")
	}
	r.whilePaired(t.Context())
	if len(r.pending.Endpoints) != 1 {
		t.Fatalf("got %+v while the engine may still leave", r.pending)
	}
	r.pending.Began = time.Now().Add(-2 * attemptTimeout)
	r.whilePaired(t.Context())
	e.expectRepaired(t, r)
}

func TestOnlyADerivedMACAddressIsDropped(t *testing.T) {
	t.Parallel()
	address := netip.MustParseAddr("172.20.0.2")
	for last, kept := range map[byte]bool{2: false, 9: true} {
		mac := network.HardwareAddr{0x02, 0x42, 172, 20, 0, last}
		chosen := chosenSettings(&network.EndpointSettings{IPAddress: address, MacAddress: mac})
		if (len(chosen.MacAddress) > 0) != kept || chosen.IPAddress.IsValid() {
			t.Errorf("%v: got %+v", mac, chosen)
		}
	}
}
