package pairingnode

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"time"

	"github.com/moby/moby/api/types/registry"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"skep/api/skep"
	"skep/internal/engine/localengine"
	"skep/internal/network/firewall/firewallnode"
	"skep/internal/network/loopback"
	"skep/internal/state"
	"skep/internal/state/pair"
	"skep/internal/sys/backoff"
)

const (
	// checkInterval is the time between two checks of a healthy engine.
	checkInterval = 10 * time.Second
	// syncTimeout bounds one check. An engine may take 20 seconds to join.
	syncTimeout = 40 * time.Second
	// reportAfter is how long a problem must last to be reported. Short ones are normal
	// while dockerd or swarmd starts.
	reportAfter = 5 * time.Second
)

// Node is what a Link needs from swarmd.
type Node interface {
	// DialManager connects to a manager, and returns the address at which the engine
	// can reach it.
	DialManager() (conn *grpc.ClientConn, addr string, err error)
	// Managers returns the addresses of the managers.
	Managers() []string
	// ManagerPort returns the port at which the manager on this machine is advertised and listens on all addresses, or 0.
	ManagerPort() uint16
	// LostAddress reports whether this machine had the IP address at an earlier call, even before a restart, and
	// no longer has it. An address that it never had may be translated by a router.
	LostAddress(ip string) bool
	// HasAddress reports whether this machine has the IP address now.
	HasAddress(ip string) bool
	// SourceTowards returns the address from which this machine sends to a host, or "" if it has no route.
	SourceTowards(host string) string
	// AddressedStart returns the value last passed to SetAddressedStart, even after a restart. It is the last start of
	// the engine after which the machine has had the engine's addresses.
	AddressedStart() time.Time
	SetAddressedStart(time.Time) error
	// EngineID returns the node ID of the paired engine, or "".
	EngineID() string
	// JoinedDrained returns the value last passed to SetJoinedDrained, even after a restart.
	JoinedDrained() (bool, error)
	SetJoinedDrained(bool) error
}

// Link keeps an engine paired with this swarmd.
type Link struct {
	Engine *localengine.Engine
	Node   Node
	// Repair protects the other containers when the engine leaves to change its addresses.
	Repair *Repair
	// JoinToken is the token that swarmd was started with. Only a worker needs it.
	JoinToken string
	// Advertise is the host that the engine advertises. If empty, the engine chooses.
	Advertise string
	// DataPathAddr is the IP address for overlay traffic. If empty, it is the advertised one.
	DataPathAddr string
	// APISocket and APISocketID describe swarmd's Docker API socket, if it has one.
	APISocket, APISocketID string
	// ReadSocket and ReadSocketID describe the socket that has the read role, if there is one.
	ReadSocket, ReadSocketID string
	// ServeImages, if set, starts to serve shipped images to the engine, unless swarmd already does.
	ServeImages func() error
	// EnsureImageTrust makes an engine with these settings accept that server, or returns why it does not. It is
	// required with ServeImages, and only called after that has succeeded.
	EnsureImageTrust func(context.Context, *registry.ServiceConfig) error
	// Loopback, if set, returns the loopback ports that are open, and why any other is not.
	Loopback func() (state.OpenPorts, error)
	// Network learns the engine's addresses, and has the firewalls of the other nodes admit them.
	Network *firewallnode.Enforcer
	// StopTasks stops the tasks of the engine, which is the node nodeID, with their grace periods, so that the leader replaces them.
	StopTasks func(ctx context.Context, nodeID string) error
	// Restored is set from a restore of this manager until its first pairing.
	Restored *RestoredManager
	// Checked learns after each check whether the engine is paired and a leader has answered.
	Checked func(healthy bool)
	// Paused, if set, suspends the checks while it returns true.
	Paused func() bool
	// Wake triggers an immediate check.
	Wake <-chan struct{}
	Log  *slog.Logger

	port             gossipPort
	plugins          pluginWarning
	failingSince     time.Time
	logged           string
	images           imageProblems
	localAddrProblem string
	leavingFor       string // the reason of the latest readdress that has asked the engine to leave
	readdressedFor   string // the same, once the engine has left
	resetPauses      backoff.Backoff
	nextReset        time.Time
	reported         *string // nil until the leader has accepted a report
}

// Run maintains the pairing until ctx is canceled.
func (l *Link) Run(ctx context.Context) {
	retry := backoff.Backoff{Initial: 100 * time.Millisecond, Max: 2 * time.Second}
	for {
		delay := checkInterval
		if l.check(ctx) {
			retry.Reset()
		} else {
			delay = retry.Next()
		}
		select {
		case <-ctx.Done():
			return
		case <-l.Wake:
			retry.Reset()
		case <-time.After(delay):
		}
	}
}

// check runs sync, publishes its outcome and reports whether the engine is healthy.
func (l *Link) check(ctx context.Context) bool {
	if l.Paused != nil && l.Paused() {
		l.failingSince = time.Time{}
		return false
	}
	l.serveImages(ctx)
	untimed := ctx
	ctx, cancel := context.WithTimeout(ctx, syncTimeout)
	defer cancel()
	conn, addr, err := l.Node.DialManager()
	if err != nil {
		l.log(ctx, describeProblem(err))
		return false
	}
	defer conn.Close()
	leader := skep.NewPairingClient(conn)
	err = l.sync(ctx, conn, addr)
	problem := describeProblem(err)
	outdated, mismatch := errors.AsType[addressMismatchError](err)
	_, portTaken := errors.AsType[loopback.PortsError](err) // a deploy waits for the port, and shows this reason
	l.Checked(problem == "" || portTaken)
	switch {
	case problem == "", portTaken:
		l.failingSince = time.Time{}
	case l.failingSince.IsZero():
		l.failingSince = time.Now()
		return false
	case time.Since(l.failingSince) < reportAfter:
		return false
	}
	l.log(ctx, problem)
	if l.reported == nil || *l.reported != problem {
		l.reported = nil
		report := &skep.ReportEngineRequest{Problem: problem, ProblemCode: string(codeOfProblem(err)), AddressMismatch: mismatch}
		if _, err := leader.ReportEngine(ctx, report); err != nil {
			return false
		}
		l.reported = &problem
	}
	if mismatch {
		if err := l.readdress(untimed, outdated); err != nil {
			l.Log.WarnContext(ctx, "failed to change the addresses of the Docker Engine; retrying", slog.Any("error", err))
		}
	}
	if unfinished, found := errors.AsType[unfinishedError](err); found {
		if err := l.reset(untimed, unfinished); err != nil {
			l.Log.WarnContext(ctx, "failed to take the Docker Engine out of the swarm; retrying", slog.Any("error", err))
		}
	}
	if problem == "" || portTaken {
		l.resetPauses.Reset()
		l.Repair.whilePaired(untimed)
	}
	return problem == ""
}

// sync takes the next step towards a verified pairing. It returns nil once there is one.
func (l *Link) sync(ctx context.Context, conn *grpc.ClientConn, managerAddr string) error {
	m, err := QueryMembership(ctx, l.Engine)
	if err == nil && !m.Joined {
		l.Repair.beforeJoin(ctx, m)
		if err = l.join(ctx, conn, m, managerAddr); err == nil {
			m, err = QueryMembership(ctx, l.Engine)
		}
	}
	if err != nil {
		return err
	}
	l.plugins.update(ctx, l.Log, m.authorization)
	if err := l.checkJoin(ctx, m, managerAddr); err != nil {
		return err
	}
	if m.NodeID == "" {
		return fmt.Errorf("the Docker Engine is still joining a swarm: check that it can reach the manager at %s", cmp.Or(m.stored.RemoteAddr, managerAddr))
	}
	if m.addr != "" && m.dataPathAddr != "" {
		l.setAddresses(ctx, m.addr, m.givenAddr(), m.dataPathAddr, false)
		l.Network.Joined(ctx, conn, m.NodeID, m.addr, m.dataPathAddr)
	}
	drained, err := l.Node.JoinedDrained()
	if err != nil {
		return err
	}
	if err := l.adoptSurvivor(ctx, conn, m, drained); err != nil {
		return err
	}
	l.ensureImageTrust(ctx, m)
	var open state.OpenPorts
	var portsErr error
	if l.Loopback != nil {
		open, portsErr = l.Loopback()
	}
	r, err := skep.NewPairingClient(conn).Pair(ctx, &skep.PairRequest{
		EngineNodeId: m.NodeID, Proof: m.challenge, JoinedDrained: drained,
		EngineSocket: l.Engine.Socket(), ApiSocket: l.APISocket, ApiSocketId: l.APISocketID,
		ReadSocket: l.ReadSocket, ReadSocketId: l.ReadSocketID,
		ServesImages: l.ServeImages != nil && l.images.first() == "", ImagesProblem: l.images.first(),
		ServesLoopback: l.Loopback != nil, OpenPorts: string(open),
	})
	// An engine that cannot reach the managers gets no challenge, so its addresses are checked first.
	var mismatch error
	isMember := status.Code(err) != codes.NotFound
	if isMember && m.NodeID == l.Node.EngineID() {
		l.keepLocalAddr(ctx, m, status.Code(err) != codes.Unimplemented)
		mismatch = l.checkAddresses(ctx, m, managerAddr)
	}
	if outdated, found := errors.AsType[addressMismatchError](mismatch); found {
		_ = m.certificates().save() // for a leave by the operator; without them, the engine becomes a new node
		outdated.afterRestore = l.Restored != nil && l.knowsNoManager(m)
		return outdated
	}
	// The engine need not leave, so its saved certificates are obsolete even if the pairing has failed.
	if err := m.certificates().forget(); err != nil {
		return err
	}
	if err != nil {
		return err
	}
	if !r.GetPaired() {
		return errors.New("the Docker Engine has not received the pairing challenge: check that it can reach the managers")
	}
	if err := l.Node.SetJoinedDrained(false); err != nil {
		return err
	}
	if l.Restored != nil {
		if err := l.Restored.Paired(); err != nil {
			return err
		}
		l.Restored = nil
	}
	if err := l.port.check(m.active); err != nil {
		return err
	}
	return portsErr
}

func (l *Link) join(ctx context.Context, conn *grpc.ClientConn, m Membership, managerAddr string) error {
	// An engine that finds the port taken does not try again until it restarts.
	if err := l.port.check(false); err != nil {
		return err
	}
	advertise := ""
	if l.Advertise != "" { // the engine accepts no host names
		ip, err := net.ResolveIPAddr("ip", l.Advertise)
		if err != nil {
			return fmt.Errorf("resolve --advertise-remote-api for the Docker Engine: %w", err)
		}
		advertise = ip.String()
	}
	if err := l.announce(ctx, conn, advertise, managerAddr); err != nil {
		return err
	}
	saved := certificates{dataDir: m.dataDir, nodeID: l.Node.EngineID()}
	if l.Restored != nil {
		if err := l.Restored.replaceLaterCA(ctx, saved); err != nil {
			return fmt.Errorf("give the Docker Engine a certificate of the restored swarm: %w", err)
		}
	}
	sameNode, err := saved.restore()
	if err != nil {
		return fmt.Errorf("give the Docker Engine its certificates back: %w", err)
	}
	if sameNode { // it needs no token, and keeps its availability
		l.Log.InfoContext(ctx, "joining the Docker Engine to the swarm again", slog.String("engine", l.Engine.Socket()))
		return joinDrained(ctx, l.Engine, managerAddr, "", advertise, l.DataPathAddr)
	}
	r, err := skep.NewPairingClient(conn).EngineToken(ctx, &skep.EngineTokenRequest{Token: l.JoinToken})
	if err != nil {
		return err
	}
	if err := l.Node.SetJoinedDrained(true); err != nil {
		return err
	}
	l.Log.InfoContext(ctx, "joining the Docker Engine to the swarm", slog.String("engine", l.Engine.Socket()))
	return joinDrained(ctx, l.Engine, managerAddr, r.GetToken(), advertise, l.DataPathAddr)
}

// announce returns nil once the other machines are ready for the engine.
func (l *Link) announce(ctx context.Context, conn *grpc.ClientConn, advertise, managerAddr string) error {
	managerHost, _, _ := net.SplitHostPort(managerAddr)
	// Without an address to advertise, the engine takes the one from which it reaches the manager.
	source := firewallnode.SourceTowards(managerHost)
	addr := cmp.Or(advertise, source)
	arrival := l.arrival()
	dataPathAddr := cmp.Or(l.DataPathAddr, addr)
	l.setAddresses(ctx, addr, advertise, dataPathAddr, arrival != firewallnode.Member)
	return l.Network.Announce(ctx, conn, arrival, advertise, l.DataPathAddr, source)
}

func (l *Link) arrival() firewallnode.Arrival {
	switch {
	case l.Restored != nil: // it is still paired with the lost machine's engine
		return firewallnode.RestoredManager
	case l.Node.EngineID() == "":
		return firewallnode.NewMachine
	}
	return firewallnode.Member
}

// log logs a problem, or its end, once.
func (l *Link) log(ctx context.Context, problem string) {
	switch problem {
	case l.logged:
	case "":
		l.Log.InfoContext(ctx, "the Docker Engine is paired and healthy")
	default:
		l.Log.WarnContext(ctx, "Docker Engine check failed; retrying", slog.String("error", problem))
	}
	l.logged = problem
}

// describeProblem returns the text for an error that may come from a call to the managers, or "" for nil.
func describeProblem(err error) string {
	if status.Code(err) == codes.Unimplemented {
		return "the managers do not support --engine yet: upgrade all of them"
	}
	return localengine.DescribeError(err)
}

// codeOfProblem returns the kind of an error of sync, or "".
func codeOfProblem(err error) pair.ProblemCode {
	if errors.Is(err, localengine.ErrHangs) {
		return pair.ProblemHangs
	}
	mismatch, _ := errors.AsType[addressMismatchError](err)
	return mismatch.code
}
