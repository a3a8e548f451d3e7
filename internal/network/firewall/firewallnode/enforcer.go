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

// Node is what an Enforcer needs from swarmd.
type Node interface {
	// Connect connects to a manager.
	Connect() (Conn, error)
	// Managers returns the addresses of the managers that swarmd knows.
	Managers() []string
	// SeedAddresses returns where swarmd itself may receive gossip.
	SeedAddresses(context.Context) []string
}

// Enforcer reports the machine's network to the leader, and keeps the table and the tunnels as the leader says.
type Enforcer struct {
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
func (e *Enforcer) Run(ctx context.Context) {
	defer e.explainWait(nil)
	retry := backoff.Backoff{Initial: 100 * time.Millisecond, Max: maxRetry}
	for {
		err := e.follow(ctx, retry.Reset)
		if ctx.Err() != nil {
			return
		}
		e.Log.DebugContext(ctx, "failed to get the firewall's rules", slog.Any("error", err))
		delay := retry.Next()
		if status.Code(err) == codes.Unimplemented {
			delay = oldLeaderRetry
		}
		e.withoutRules(ctx, err)
		select {
		case <-ctx.Done():
			return
		case <-time.After(delay):
		}
	}
}

// follow syncs over one connection until that fails.
func (e *Enforcer) follow(ctx context.Context, succeeded func()) error {
	conn, err := e.Node.Connect()
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	leader := skep.NewHostNetworksClient(conn)
	for {
		e.mu.Lock()
		err := e.sync(ctx, leader)
		change := &skep.SyncHostRequest{Digest: e.rules.GetDigest()}
		e.mu.Unlock()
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
func (e *Enforcer) sync(ctx context.Context, leader skep.HostNetworksClient) error {
	e.inspectEngine(ctx)
	var sent *skep.SyncHostRequest
	for range maxSteps {
		request := &skep.SyncHostRequest{Host: e.report(ctx), Digest: e.rules.GetDigest()}
		if proto.Equal(request, sent) {
			break
		}
		rules, err := call(ctx, leader, request)
		if err != nil {
			return err
		}
		if rules.GetEnabled() != e.rules.GetEnabled() || !slices.Equal(rules.GetAdmitted(), e.rules.GetAdmitted()) {
			e.Log.InfoContext(ctx, "the firewall has new rules", slog.String("admits", describeAdmitted(rules)))
		}
		e.rules, e.elsewhereSince, sent = rules, time.Time{}, request
		e.setProblem(ctx, e.apply(ctx))
		e.Tunnel.Follow(ctx, rules.GetWireguard())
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

func (e *Enforcer) inspectEngine(ctx context.Context) {
	if e.Engine == nil || time.Since(e.engine.inspectedAt) < inspectInterval {
		return
	}
	faults, err := e.Engine.InspectRules(ctx)
	if err != nil {
		e.Log.DebugContext(ctx, "failed to read the Docker Engine's rules", slog.Any("error", err))
	}
	seen := engineRules{inspectedAt: time.Now(), hanging: faults.Hanging, forwardingOff: err == nil && e.Engine.ForwardingOff()}
	if faults.Missing {
		seen.misses = e.engine.misses + 1
	}
	if faults.ForwardDropped {
		seen.drops = e.engine.drops + 1
	}
	e.engine = seen
}

func (e *Enforcer) report(ctx context.Context) *skep.HostNetwork {
	r := &skep.HostNetwork{FirewallProblem: e.problem, EngineRulesMissing: e.engine.misses > 1, ForwardingOff: e.engine.forwardingOff}
	r.Wireguard, r.ForwardDropped = e.Tunnel.Report(), e.engine.drops > 1
	own := e.addresses
	if e.Engine == nil {
		own = e.Node.SeedAddresses(ctx)
	} else {
		r.Routes, r.PublicAddress = Routes(), publicAddress(own)
		e.backend = e.Engine.Backend()
		r.FirewallBackend = e.backend
	}
	if own = canonical(own); len(own) == 0 {
		return r
	}
	r.Addresses = canonical(append(own, sourcesTowards(e.rules.GetAdmitted())...))
	if e.engineID != "" {
		r.EngineNodeIds = []string{e.engineID}
	}
	return r
}

func (e *Enforcer) apply(ctx context.Context) error {
	switch {
	case e.Table == nil && e.rules.GetEnabled():
		return errors.New("its swarmd runs without --firewall-file, which the packaged systemd unit sets")
	case e.Table == nil:
		return nil
	case !e.rules.GetEnabled():
		return e.Table.Remove()
	case e.Tunnel.Retired(): // the report tells the leader that no later join has to wait for this machine
		return errors.Join(errors.New("the package of Skep is being removed"), e.Table.Remove())
	}
	script, err := scriptOf(e.rules, e.engine.hanging)
	if err != nil {
		return errors.Join(err, e.Table.Remove())
	}
	return e.Table.set(ctx, script)
}

// setProblem keeps the outcome of a change to the table for the next report, and logs a new failure.
func (e *Enforcer) setProblem(ctx context.Context, err error) {
	problem := firewall.Problem(err)
	if problem != "" && problem != e.problem && ctx.Err() == nil {
		e.Log.WarnContext(ctx, "failed to update the firewall", slog.String("error", problem))
	}
	e.problem = problem
}

// withoutRules decides what becomes of the table while no leader sends rules. An outage of the managers opens nothing.
func (e *Enforcer) withoutRules(ctx context.Context, cause error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.Table == nil {
		return
	}
	if status.Code(cause) == codes.Unimplemented {
		e.rules = nil
		e.setProblem(ctx, e.Table.Remove())
		e.Tunnel.Withdraw(ctx)
		return
	}
	if e.Table.script == "" {
		return
	}
	if e.engineHasLeft(ctx) {
		e.setProblem(ctx, e.Table.Remove())
		return
	}
	e.setProblem(ctx, e.Table.keep(ctx))
}

// engineHasLeft reports whether the engine has long followed only managers that swarmd does not know, as after a takeover
// was reverted while this swarmd was away.
func (e *Enforcer) engineHasLeft(ctx context.Context) bool {
	if e.Engine == nil {
		return false
	}
	followed, _ := e.Engine.Managers(ctx) // an engine that does not answer follows none
	known := e.Node.Managers()
	if len(followed) == 0 || slices.ContainsFunc(followed, func(addr string) bool { return slices.Contains(known, addr) }) {
		e.elsewhereSince = time.Time{}
		return false
	}
	if e.elsewhereSince.IsZero() {
		e.elsewhereSince = time.Now()
	}
	return time.Since(e.elsewhereSince) >= leftAfter
}

// Joined records the node ID and the addresses of the engine, and reports at once if they or its backend are new.
func (e *Enforcer) Joined(ctx context.Context, conn grpc.ClientConnInterface, nodeID string, addresses ...string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	addresses = canonical(addresses)
	if nodeID == e.engineID && slices.Equal(addresses, e.addresses) && e.backend == e.Engine.Backend() {
		return
	}
	e.engineID, e.addresses, e.waitingSince = nodeID, addresses, time.Time{}
	_ = e.sync(ctx, skep.NewHostNetworksClient(conn)) // Run repeats it
}
