package firewallnode

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"skep/api/skep"
	"skep/internal/network/encryption/encryptionnode"
	"skep/internal/network/firewall"
	"skep/internal/sys/backoff"
)

const (
	// callTimeout exceeds the time for which the leader holds a request.
	callTimeout = 15 * time.Second
	// maxRetry is the longest pause between two attempts to reach the leader, and oldLeaderRetry the pause after it
	// has not known the request.
	maxRetry, oldLeaderRetry = 2 * time.Second, 10 * time.Second
	// inspectInterval is the shortest time between two looks at the engine's rules.
	inspectInterval = 5 * time.Second
	// maxSteps bounds a sync. It takes a step each to get the rules, to report the sources of the routes to the
	// addresses in them, and to confirm the rules that admit those. A tunnel takes one for each stage.
	maxSteps = 8
	// leftAfter is how long an engine must follow the managers of another swarm before its machine counts as gone.
	leftAfter = 2 * time.Minute
)

// Engine is the Docker Engine on the machine.
type Engine interface {
	// Managers returns the addresses of the managers that the engine follows.
	Managers(context.Context) ([]string, error)
	// Backend returns the firewall backend that the engine had when it last answered.
	Backend() skep.HostNetwork_FirewallBackend
	// InspectRules looks for what keeps traffic from the engine's published ports.
	InspectRules(context.Context) (RuleFaults, error)
	// ForwardingOff reports whether the kernel forwards no packets to containers. It counts only if InspectRules
	// has found the engine in this network namespace.
	ForwardingOff() bool
}

// RuleFaults is what is wrong with the rules of an engine's machine.
type RuleFaults struct {
	// Missing means that the engine has lost its own rules.
	Missing bool
	// ForwardDropped means that iptables drops what the engine's nftables rules forward to its containers.
	ForwardDropped bool
	// Hanging lists the TCP ports on which the engine lets IPv6 clients hang.
	Hanging []uint16
}

// Conn is a connection to a manager.
type Conn interface {
	grpc.ClientConnInterface
	Close() error
}

// Node is what a Keeper needs from swarmd.
type Node interface {
	// Connect connects to a manager.
	Connect() (Conn, error)
	// Managers returns the addresses of the managers that swarmd knows.
	Managers() []string
	// SeedAddresses returns where swarmd itself may receive gossip.
	SeedAddresses(context.Context) []string
}

// Keeper reports the machine's network to the leader, and keeps the table and the tunnels as the leader says.
type Keeper struct {
	Node Node
	// Engine is nil if swarmd has none.
	Engine Engine
	// Table is nil if swarmd may not change the machine's rules.
	Table  *Table
	Tunnel *encryptionnode.Tunnel
	Log    *slog.Logger

	// mu guards the table and the fields below. It is held for a whole sync, so that reports arrive in order.
	mu sync.Mutex
	// engineID is empty while the addresses are only those with which the engine is about to join.
	engineID  string
	addresses []string
	rules     *skep.FirewallRules
	problem   string
	engine    engineRules
	// backend is that of the last report.
	backend skep.HostNetwork_FirewallBackend
	// waitingSince is when the other nodes were first asked to admit the engine.
	waitingSince time.Time
	// elsewhereSince is when the engine was first seen with other managers while no leader answered.
	elsewhereSince time.Time
}

// engineRules is what the last looks at the engine's rules have shown.
type engineRules struct {
	inspectedAt time.Time
	// misses counts the looks in a row that found none. A restart of dockerd can explain one.
	misses int
	// drops likewise counts those that found the ports blocked. A reload of ufw can explain one.
	drops         int
	hanging       []uint16
	forwardingOff bool
}

// Run keeps the report and the table current until ctx is canceled. The table stays.
func (k *Keeper) Run(ctx context.Context) {
	defer k.explainWait(nil)
	retry := backoff.Backoff{Initial: 100 * time.Millisecond, Max: maxRetry}
	for {
		err := k.follow(ctx, retry.Reset)
		if ctx.Err() != nil {
			return
		}
		k.Log.DebugContext(ctx, "failed to get the firewall's rules", slog.Any("error", err))
		delay := retry.Next()
		if status.Code(err) == codes.Unimplemented {
			delay = oldLeaderRetry
		}
		k.withoutRules(ctx, err)
		select {
		case <-ctx.Done():
			return
		case <-time.After(delay):
		}
	}
}

// follow syncs over one connection until that fails.
func (k *Keeper) follow(ctx context.Context, succeeded func()) error {
	conn, err := k.Node.Connect()
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	leader := skep.NewHostNetworksClient(conn)
	for {
		k.mu.Lock()
		err := k.sync(ctx, leader)
		change := &skep.SyncHostRequest{Digest: k.rules.GetDigest()}
		k.mu.Unlock()
		if err != nil {
			return err
		}
		succeeded()
		if _, err := call(ctx, leader, change); err != nil {
			return err
		}
	}
}

func call(ctx context.Context, leader skep.HostNetworksClient, r *skep.SyncHostRequest) (*skep.FirewallRules, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	return leader.SyncHost(ctx, r)
}

// sync reports and acts on the response, until the leader has the report that results.
func (k *Keeper) sync(ctx context.Context, leader skep.HostNetworksClient) error {
	k.inspectEngine(ctx)
	var sent *skep.SyncHostRequest
	for range maxSteps {
		request := &skep.SyncHostRequest{Host: k.report(ctx), Digest: k.rules.GetDigest()}
		if proto.Equal(request, sent) {
			break
		}
		rules, err := call(ctx, leader, request)
		if err != nil {
			return err
		}
		if rules.GetEnabled() != k.rules.GetEnabled() || !slices.Equal(rules.GetAdmitted(), k.rules.GetAdmitted()) {
			k.Log.InfoContext(ctx, "the firewall has new rules", slog.String("admits", describeAdmitted(rules)))
		}
		k.rules, k.elsewhereSince, sent = rules, time.Time{}, request
		k.setProblem(ctx, k.apply(ctx))
		k.Tunnel.Follow(ctx, rules.GetWireguard())
	}
	return nil
}

func describeAdmitted(rules *skep.FirewallRules) string {
	switch n := len(rules.GetAdmitted()); {
	case !rules.GetEnabled():
		return "everybody, because it is turned off"
	case n == 0:
		return "everybody, because the addresses of a node are unknown"
	case n > firewall.MaxAddresses:
		return fmt.Sprintf("%d addresses", n)
	}
	return strings.Join(rules.GetAdmitted(), " ")
}

func (k *Keeper) inspectEngine(ctx context.Context) {
	if k.Engine == nil || time.Since(k.engine.inspectedAt) < inspectInterval {
		return
	}
	faults, err := k.Engine.InspectRules(ctx)
	if err != nil {
		k.Log.DebugContext(ctx, "failed to read the Docker Engine's rules", slog.Any("error", err))
	}
	seen := engineRules{inspectedAt: time.Now(), hanging: faults.Hanging, forwardingOff: err == nil && k.Engine.ForwardingOff()}
	if faults.Missing {
		seen.misses = k.engine.misses + 1
	}
	if faults.ForwardDropped {
		seen.drops = k.engine.drops + 1
	}
	k.engine = seen
}

func (k *Keeper) report(ctx context.Context) *skep.HostNetwork {
	r := &skep.HostNetwork{FirewallProblem: k.problem, EngineRulesMissing: k.engine.misses > 1, ForwardingOff: k.engine.forwardingOff}
	r.Wireguard, r.ForwardDropped = k.Tunnel.Report(), k.engine.drops > 1
	own := k.addresses
	if k.Engine == nil {
		own = k.Node.SeedAddresses(ctx)
	} else {
		r.Routes, r.PublicAddress = Routes(), publicAddress(own)
		k.backend = k.Engine.Backend()
		r.FirewallBackend = k.backend
	}
	if own = canonical(own); len(own) == 0 {
		return r
	}
	r.Addresses = canonical(append(own, sourcesTowards(k.rules.GetAdmitted())...))
	if k.engineID != "" {
		r.EngineNodeIds = []string{k.engineID}
	}
	return r
}

func (k *Keeper) apply(ctx context.Context) error {
	switch {
	case k.Table == nil && k.rules.GetEnabled():
		return errors.New("its swarmd runs without --firewall-file, which the packaged systemd unit sets")
	case k.Table == nil:
		return nil
	case !k.rules.GetEnabled():
		return k.Table.Remove()
	case k.Tunnel.Retired(): // the report tells the leader that no later join has to wait for this machine
		return errors.Join(errors.New("the package of Skep is being removed"), k.Table.Remove())
	}
	script, err := scriptOf(k.rules, k.engine.hanging)
	if err != nil {
		return errors.Join(err, k.Table.Remove())
	}
	return k.Table.set(ctx, script)
}

// setProblem keeps the outcome of a change to the table for the next report, and logs a new failure.
func (k *Keeper) setProblem(ctx context.Context, err error) {
	problem := firewall.Problem(err)
	if problem != "" && problem != k.problem && ctx.Err() == nil {
		k.Log.WarnContext(ctx, "failed to update the firewall", slog.String("error", problem))
	}
	k.problem = problem
}

// withoutRules decides what becomes of the table while no leader sends rules. An outage of the managers opens nothing.
func (k *Keeper) withoutRules(ctx context.Context, cause error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.Table == nil {
		return
	}
	if status.Code(cause) == codes.Unimplemented {
		k.rules = nil
		k.setProblem(ctx, k.Table.Remove())
		k.Tunnel.Withdraw(ctx)
		return
	}
	if k.Table.script == "" {
		return
	}
	if k.engineHasLeft(ctx) {
		k.setProblem(ctx, k.Table.Remove())
		return
	}
	k.setProblem(ctx, k.Table.keep(ctx))
}

// engineHasLeft reports whether the engine has long followed only managers that swarmd does not know, as after a takeover
// was reverted while this swarmd was away.
func (k *Keeper) engineHasLeft(ctx context.Context) bool {
	if k.Engine == nil {
		return false
	}
	followed, _ := k.Engine.Managers(ctx) // an engine that does not answer follows none
	known := k.Node.Managers()
	if len(followed) == 0 || slices.ContainsFunc(followed, func(addr string) bool { return slices.Contains(known, addr) }) {
		k.elsewhereSince = time.Time{}
		return false
	}
	if k.elsewhereSince.IsZero() {
		k.elsewhereSince = time.Now()
	}
	return time.Since(k.elsewhereSince) >= leftAfter
}

// Joined records the node ID and the addresses of the engine, and reports at once if they or its backend are new.
func (k *Keeper) Joined(ctx context.Context, conn grpc.ClientConnInterface, nodeID string, addresses ...string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	addresses = canonical(addresses)
	if nodeID == k.engineID && slices.Equal(addresses, k.addresses) && k.backend == k.Engine.Backend() {
		return
	}
	k.engineID, k.addresses, k.waitingSince = nodeID, addresses, time.Time{}
	_ = k.sync(ctx, skep.NewHostNetworksClient(conn)) // Run repeats it
}
