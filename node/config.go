package node

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"skep/api"
	"skep/ca"
	"skep/internal/machine/hostsetup"
)

// Values of Config.Executor.
const (
	executorProcess = "process"
	executorNone    = "none"
)

// Config configures a node. StateDir, Socket, Listen and Executor are required.
type Config struct {
	// StateDir is the directory for the node's persistent state.
	StateDir string
	// Socket is the path of the control API's unix socket.
	Socket string
	// Listen is the "host:port" that a manager listens on. Port 0 picks a free port.
	Listen string
	// Advertise is the address at which other nodes reach a manager. It defaults to the
	// source address of the default route, or without one to the previous address or loopback.
	Advertise string
	// DataPathAddr is the IP address or interface for the overlay traffic of Engine. It defaults to
	// the engine's advertised address, and takes effect when the engine joins.
	DataPathAddr string
	// JoinAddr and JoinToken select the swarm to join on the first start. Without them, a
	// new node initializes a swarm. On later starts JoinAddr is an additional manager
	// address to try, and the token is ignored.
	JoinAddr, JoinToken string
	// JoinTokenFile replaces JoinToken. A member does not need the file, unless it is a worker
	// whose Engine has to join.
	JoinTokenFile string
	// NoRejoin keeps a node that has left its swarm from joining or initializing one, until the
	// file "left" is removed from StateDir. Run then rejects all requests with that explanation.
	// It does the same after a reverted takeover, where it would otherwise return.
	NoRejoin bool
	// UnlockKey decrypts the state of a locked manager. If it is unset, a locked manager
	// waits for an Unlock request.
	UnlockKey ca.UnlockKey
	// AutoLock enables autolock if this node initializes a swarm.
	AutoLock bool
	// AddressPools, SubnetSize and DataPathPort apply if this node initializes a swarm.
	// They are the ranges that subnets are allocated from, the prefix length of those
	// subnets, and the VXLAN UDP port. The defaults are 10.0.0.0/8, 24 and 4789.
	AddressPools []string
	SubnetSize   uint32
	DataPathPort uint32
	// ForceNewCluster recovers from a permanent loss of quorum by making this node the
	// only manager. All other state is kept. It takes effect once: a marker file in the
	// state directory makes later starts ignore it with a warning.
	ForceNewCluster bool
	// Availability is the node's initial availability.
	Availability api.NodeSpec_Availability
	// Hostname overrides the machine's hostname.
	Hostname string
	// Generic lists the node's resources other than CPU and memory.
	Generic []*api.GenericResource
	// Executor selects how tasks run: "process" or "none".
	Executor string
	// Engine is the socket of a local Docker Engine to pair with. The engine joins the
	// swarm, and the two appear as one node. If Engine is empty, a stored pairing is undone.
	Engine string
	// EngineCertsDir is where Engine looks for the certificates of registries. The node installs the one for shipped
	// images there. If it is empty, the node installs none.
	EngineCertsDir string
	// AssumeIPVS reports that Engine can use IPVS, without checking that.
	AssumeIPVS bool
	// Takeover makes a new node join the swarm that Engine manages, as an additional
	// manager. It is ignored on later starts.
	Takeover bool
	// IgnoreAuthorizationPlugins allows a takeover from managers with authorization plugins,
	// which swarmd's sockets bypass.
	IgnoreAuthorizationPlugins bool
	// DockerAPI is the path of a unix socket that serves the Docker Engine API, and
	// DockerAPIGroup the name or ID of its group. Both are optional.
	DockerAPI, DockerAPIGroup string
	// DockerAPIListener is an inherited listener, as from socket activation. If it is not at
	// DockerAPI, both sockets are served.
	DockerAPIListener net.Listener
	// DockerReadListener is the same for the socket at ReadSocketPath.
	DockerReadListener net.Listener
	// PluginDir holds the sockets (NAME.sock) of CSI drivers and secret providers.
	PluginDir string
	// DefaultTaskUser, as USER[:GROUP], runs the process tasks whose spec names no user.
	DefaultTaskUser string
	// Gossip controls whether a manager runs a gossip seed for Docker Engines on port 7946
	// of its advertised address: "on", "auto" or "off". Empty means "off". With "auto" the
	// seed runs while the swarm has engines, unless one of them is on this machine or the
	// address is loopback. With Engine it never runs.
	Gossip string
	// FirewallFile lets the node keep an nftables table of its own while the swarm's firewall is on, and saves the
	// table there for the next boot. It also allows the WireGuard tunnels, which are saved beside it. If it is empty,
	// the node never changes the machine's rules or routes.
	FirewallFile string
	// HoldData gives a new swarm the policy "hold" for local data. Without it, tasks move as in Docker.
	HoldData bool
	// NoExec refuses commands and forwarded connections into this node's tasks.
	NoExec bool
	// StopTasks stops the node's tasks when Run returns. By default they keep running.
	StopTasks bool
	// ListenMetrics and ListenDebug are optional HTTP addresses for metrics and pprof.
	ListenMetrics, ListenDebug string
	// ListenUI is the optional address of the dashboard. UICert and UIKey are the paths of its PEM
	// certificate and key, which any address other than loopback requires.
	ListenUI, UICert, UIKey string
	// ListenUserAPI is the optional "host:port" at which a manager serves users, with mutual TLS.
	// UserAPINames are further host names and IP addresses for that port's certificate.
	ListenUserAPI string
	UserAPINames  []string
	// Version is the software version that the node reports.
	Version string
	// Now is the clock for certificates and stored timestamps. It defaults to time.Now.
	Now func() time.Time
	// Metrics is the registry for the node's metrics. Nil disables metrics.
	Metrics *prometheus.Registry
	// Log is the logger. Nil discards logs.
	Log *slog.Logger
	// Machine replaces the disk, network and executor. The zero value uses the real ones.
	Machine Machine
}

// check validates the configuration before anything is written or opened.
func (c Config) check() error {
	switch c.Executor {
	case executorProcess, executorNone:
	case "docker":
		return errors.New(hostsetup.DockerExecutorRemoved)
	default:
		return fmt.Errorf("--executor %q: choose process or none", c.Executor)
	}
	if !slices.Contains([]string{"", "auto", "on", "off"}, c.Gossip) {
		return fmt.Errorf("--gossip %q: choose auto, on or off", c.Gossip)
	}
	if _, _, err := net.SplitHostPort(c.Listen); err != nil {
		return fmt.Errorf("--listen-remote-api %q is not an address: use HOST:PORT, such as 0.0.0.0:4242", c.Listen)
	}
	if err := c.checkDocker(); err != nil {
		return err
	}
	if err := c.checkUserAPI(); err != nil {
		return err
	}
	if err := c.dashboardEndpoint().Check(); err != nil {
		return err
	}
	return checkAdvertised(c.Advertise)
}

func (c Config) checkDocker() error {
	switch {
	case strings.Contains(c.Engine, "://"):
		return fmt.Errorf("--engine %q: give the path of the local engine's unix socket, such as /var/run/docker.sock", c.Engine)
	case strings.Contains(c.DockerAPI, ":") || strings.HasPrefix(c.DockerAPI, "@"):
		return fmt.Errorf("--listen-docker-api %q: the API has no authentication and is only served on a unix socket; give a path without a colon, such as /run/skep/docker.sock, or use --listen-user-api for TCP", c.DockerAPI)
	case c.DockerAPI == "" && c.DockerAPIGroup != "":
		return errors.New("--docker-api-group without --listen-docker-api: specify the socket")
	case c.DockerAPI != "" && (samePath(c.DockerAPI, c.Engine) || samePath(c.DockerAPI, c.Socket)):
		return fmt.Errorf("--listen-docker-api %s is also the socket of --engine or --listen-control-api: give it a path of its own, such as /run/skep/docker.sock", c.DockerAPI)
	case c.Takeover && c.Engine == "":
		return errors.New("--takeover without --engine: specify the socket of the local Docker manager")
	case c.Takeover && (c.JoinAddr != "" || c.AutoLock || len(c.AddressPools) > 0):
		return errors.New("--takeover with --join-addr, --autolock or --default-addr-pool: the swarm and its settings come from the engine; omit these flags")
	case c.DataPathAddr != "" && c.Engine == "":
		return errors.New("--data-path-addr without --engine: only a Docker Engine carries overlay traffic; omit the flag")
	case c.Engine == "":
	case c.Gossip == "on":
		return errors.New("--engine with --gossip on: the paired engine needs port 7946; omit --gossip")
	case c.Hostname != "":
		return errors.New("--engine with --hostname: a paired node has its engine's hostname; omit --hostname")
	case len(c.Generic) > 0:
		return errors.New("--engine with --generic-node-resources: a paired node has its engine's resources; set node-generic-resources in dockerd's configuration")
	}
	return nil
}
