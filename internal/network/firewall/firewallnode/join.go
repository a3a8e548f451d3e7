package firewallnode

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"skep/api/skep"
)

const (
	// rejoinPatience is how long the engine of a member waits for the firewalls of the others.
	rejoinPatience = 2 * time.Minute
	// waitingSuffix names the file beside the table's from which 'swarmctl node add' learns whose firewall is in the way.
	waitingSuffix = ".waiting"
)

// Arrival says why an engine joins, which decides how long it waits for the other machines.
type Arrival int

const (
	// NewMachine joins only once every running machine is ready for it. 'swarmctl node add' fails after two minutes.
	NewMachine Arrival = iota
	// Member joins again, as with a new address. Its services are down meanwhile, so it waits only for rejoinPatience.
	Member
	// RestoredManager never waits. It must work again, whatever has become of the other machines.
	RestoredManager
)

// Announce reports the addresses with which the engine is about to join. It returns nil once the engine may do so.
func (e *Enforcer) Announce(ctx context.Context, conn grpc.ClientConnInterface, arrival Arrival, addresses ...string) error {
	leader := skep.NewHostNetworksClient(conn)
	waited, err := e.reportJoin(ctx, leader, addresses)
	if status.Code(err) == codes.Unimplemented {
		return nil
	}
	if err != nil || arrival == RestoredManager {
		return err
	}
	if arrival == NewMachine || waited < rejoinPatience {
		if err := e.awaitFirewalls(ctx, leader); err != nil {
			return err
		}
	}
	e.explainWait(nil)
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.Tunnel.CheckPeers(e.rules.GetWireguard())
}

// reportJoin returns for how long the leader has known of the join.
func (e *Enforcer) reportJoin(ctx context.Context, leader skep.HostNetworksClient, addresses []string) (time.Duration, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.engineID, e.addresses = "", canonical(addresses)
	if err := e.sync(ctx, leader); err != nil {
		return 0, err
	}
	if e.waitingSince.IsZero() {
		e.waitingSince = time.Now()
	}
	return time.Since(e.waitingSince), nil
}

func (e *Enforcer) awaitFirewalls(ctx context.Context, leader skep.HostNetworksClient) error {
	r, err := leader.AwaitFirewalls(ctx, &skep.AwaitFirewallsRequest{Joining: true})
	if err != nil || len(r.GetPending()) == 0 {
		return err
	}
	err = fmt.Errorf("the Docker Engine cannot join, because the firewall of %s does not admit it yet: start or unlock swarmd there; "+
		"if swarmd is gone for good, remove that node from the swarm", strings.Join(r.GetPending(), ", "))
	e.explainWait(err)
	return err
}

// explainWait saves why the engine does not join, or deletes that for nil. A failure is harmless: the log has the same text.
func (e *Enforcer) explainWait(reason error) {
	if e.Table == nil {
		return
	}
	file := e.Table.file + waitingSuffix
	if reason == nil {
		_ = os.Remove(file)
		return
	}
	_ = os.MkdirAll(filepath.Dir(file), 0o755)
	_ = os.WriteFile(file, []byte(reason.Error()+"\n"), 0o644)
}
