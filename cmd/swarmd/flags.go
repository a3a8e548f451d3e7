package main

import (
	"fmt"
	"io"
	"log/slog"
	"os"
	"strings"

	"github.com/KimMachineGun/automemlimit/memlimit"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/spf13/cobra"

	"skep/api"
	"skep/internal/images/shipped/shippednode"
	"skep/internal/sys/flagname"
	"skep/internal/sys/version"
	"skep/model"
	"skep/node"
)

const (
	defaultStateDir      = "/var/lib/swarmd"
	defaultControlSocket = "/var/run/swarmd.sock"
	// joinTokenVariable is the environment variable that may hold the join token.
	joinTokenVariable = "SWARM_JOIN_TOKEN"
	// assumeIPVSVariable overrides the check for IPVS.
	assumeIPVSVariable = "SKEP_ASSUME_IPVS"
)

// options holds the raw flag values.
type options struct {
	stateDir, socket, listen, advertise string
	joinAddr, joinToken, joinTokenFile  string
	availability, hostname, generic     string
	defaultTaskUser                     string
	executor, pluginDir, gossip         string
	engine, dockerAPI, dockerAPIGroup   string
	unlockKey, unlockKeyFile            string
	stopTasks, forceNew, autolock       bool
	ignoreAuthorization                 bool
	takeover, noRejoin, noExec          bool
	dataPathAddr, firewallFile          string
	addressPools                        []string
	subnetSize, dataPathPort            uint32
	listenUI, uiCert, uiKey             string
	listenUserAPI                       string
	userAPINames                        []string
	logLevel                            string
	listenMetrics, listenDebug          string
}

func command() *cobra.Command {
	var o options
	c := &cobra.Command{
		Use:   "swarmd",
		Short: "Run a swarm node",
		Long: `Run this machine as a swarm node. On its first start swarmd joins the swarm at
--join-addr or, without that flag, initializes a new swarm and becomes its manager.
It shuts down on SIGINT and SIGTERM. Tasks keep running and are adopted on the next
start, unless --stop-tasks is set.

To join, swarmd needs a token from 'swarmctl cluster join-token'. The token is read
from --join-token-file, --join-token or $` + joinTokenVariable + `.

With --engine, swarmd checks at its start whether the machine has IPVS. With
$` + assumeIPVSVariable + `=1, it reports that it has.

A locked manager needs the swarm's unlock key to start. The key is read
from --unlock-key-file, --unlock-key or $` + unlockKeyVariable + `. Without one swarmd waits for
'swarmctl cluster unlock'.`,
		Example: `  swarmd --state-dir /var/lib/swarmd
  swarmd --engine /var/run/docker.sock --listen-docker-api /run/skep/docker.sock
  swarmd --state-dir /var/lib/swarmd --join-addr 192.0.2.10:4242 --join-token-file /root/token
  swarmd --state-dir /var/lib/swarmd --unlock-key-file /run/keys/swarm
  swarmd --listen-remote-api 127.0.0.1:0 --state-dir ./state --listen-control-api ./swarmd.sock`,
		Version: version.String(),
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) > 0 {
				return fmt.Errorf("unexpected argument %q: swarmd takes flags only\nSee 'swarmd --help'", args[0])
			}
			return nil
		},
		SilenceUsage:  true,
		SilenceErrors: true,
		RunE: func(c *cobra.Command, _ []string) error {
			if o.engine != "" && !c.Flags().Changed("executor") {
				o.executor = "none"
			}
			cfg, err := o.config(c.ErrOrStderr())
			if err != nil {
				return err
			}
			configureGC(cfg.Log, memlimit.FromCgroup)
			if err := useActivatedSocket(&cfg); err != nil {
				return err
			}
			return node.Run(c.Context(), cfg)
		},
	}
	c.SetFlagErrorFunc(func(c *cobra.Command, err error) error {
		return fmt.Errorf("%w\nSee '%s --help'", flagname.Suggest(c.Flags(), err), c.CommandPath())
	})
	f := c.Flags()
	f.SortFlags = false
	f.StringVarP(&o.stateDir, "state-dir", "d", defaultStateDir, "`DIR` for the node's persistent state")
	f.StringVar(&o.socket, "listen-control-api", defaultControlSocket, "unix socket `PATH` of the control API")
	f.StringVar(&o.engine, "engine", "", "socket `PATH` of a local Docker Engine that joins the swarm and runs this node's containers")
	ignoreAuthorizationFlag(f, &o.ignoreAuthorization)
	f.BoolVar(&o.takeover, "takeover", false, "join the swarm that --engine manages, to take it over from Docker; ignored on later starts")
	f.StringVar(&o.dockerAPI, "listen-docker-api", "", "unix socket `PATH` that serves the Docker Engine API; access means root on every node")
	f.StringVar(&o.dockerAPIGroup, "docker-api-group", "", "`GROUP` (name or ID) that may use the Docker Engine API socket (default: the group of the --engine socket)")
	f.StringVar(&o.listen, "listen-remote-api", "0.0.0.0:4242", "`ADDRESS` to listen on for other nodes (port 0 picks a free port)")
	f.StringVar(&o.advertise, "advertise-remote-api", "", "`ADDRESS` or network interface advertised to other nodes (default: the source address of the default route, or else the previous address or loopback)")
	f.StringVar(&o.dataPathAddr, "data-path-addr", "", "IP `ADDRESS` or network interface for the overlay traffic of --engine (default: the advertised address)")
	f.StringVar(&o.firewallFile, "firewall-file", "",
		"keep the swarm's firewall and its WireGuard tunnels, and save them in and beside `FILE` for the next boot; the systemd unit sets this")
	f.StringVar(&o.joinAddr, "join-addr", "", "`ADDRESS` of a manager to join (default port 4242); on an existing member, an additional manager address to try")
	f.StringVar(&o.joinToken, "join-token", "",
		"`TOKEN` for the first join; visible in the process list, so prefer $"+joinTokenVariable+" or a file")
	f.StringVar(&o.joinTokenFile, "join-token-file", "", "`FILE` that holds the join token")
	f.BoolVar(&o.noRejoin, "no-rejoin", false,
		"after leaving a swarm, stay out until the file 'left' is removed from --state-dir; the systemd unit sets this")
	f.StringVar(&o.availability, "availability", "active", "initial availability `MODE`: active, pause or drain")
	f.StringVar(&o.hostname, "hostname", "", "`NAME` of this node (default: the machine's hostname)")
	f.StringVar(&o.generic, "generic-node-resources", "", "user-defined resources as `KIND=VALUE`, such as fpga=2,gpu=U1,gpu=U2")
	f.StringVar(&o.executor, "executor", "process", "`EXECUTOR` that runs tasks: process or none; with --engine it defaults to none")
	f.StringVar(&o.pluginDir, "plugin-dir", "/run/docker/plugins", "`DIR` with the sockets (NAME.sock) of CSI drivers and secret providers")
	f.StringVar(&o.defaultTaskUser, "default-task-user", "", "`USER[:GROUP]` that runs process tasks whose service sets no user (default: the user of swarmd)")
	f.BoolVar(&o.noExec, "no-exec", false, "refuse 'swarmctl exec', 'cp' and 'port-forward' into this node's tasks")
	f.StringVar(&o.gossip, "gossip", "auto", "`MODE` of the gossip seed on port 7946, which Docker Engines use to discover each other: auto, on or off")
	f.BoolVar(&o.autolock, "autolock", false, "require an unlock key to restart the managers of a new swarm; see 'swarmctl cluster unlock-key'")
	f.StringVar(&o.unlockKey, "unlock-key", "", "unlock `KEY` of a locked manager; visible in the process list, so prefer $"+unlockKeyVariable+" or a file")
	f.StringVar(&o.unlockKeyFile, "unlock-key-file", "", "`FILE` that holds the unlock key")
	f.StringSliceVar(&o.addressPools, "default-addr-pool", nil, "`CIDR` range from which a new swarm allocates subnets; repeatable (default 10.0.0.0/8)")
	f.Uint32Var(&o.subnetSize, "default-addr-pool-mask-length", model.DefaultSubnetSize, "prefix length of allocated subnets, in `BITS`")
	f.Uint32Var(&o.dataPathPort, "data-path-port", model.DefaultVXLANPort, "UDP `PORT` for the overlay traffic of a new swarm")
	f.BoolVar(&o.forceNew, "force-new-cluster", false, "recover from a lost quorum by making this node the only manager; ignored on later starts")
	f.BoolVar(&o.stopTasks, "stop-tasks", false, "stop this node's tasks when swarmd stops")
	f.StringVarP(&o.logLevel, "log-level", "l", "info", "minimum log `LEVEL`: debug, info, warn or error")
	f.StringVar(&o.listenUserAPI, "listen-user-api", "",
		"`ADDRESS` at which a manager serves swarmctl and the Docker API with mutual TLS; see 'swarmctl user'")
	f.StringSliceVar(&o.userAPINames, "user-api-name", nil,
		"further host `NAME` or IP address for the certificate of --listen-user-api; repeatable")
	f.StringVar(&o.listenUI, "listen-ui", "", "`ADDRESS` that serves the read-only dashboard on a manager; log in with 'swarmctl ui token'")
	f.StringVar(&o.uiCert, "ui-cert", "", "`FILE` with the dashboard's PEM certificate chain; required unless --listen-ui is a loopback address")
	f.StringVar(&o.uiKey, "ui-key", "", "`FILE` with the PEM private key of --ui-cert")
	f.StringVar(&o.listenMetrics, "listen-metrics", "", "`ADDRESS` that serves /metrics, /healthz and /readyz over HTTP")
	f.StringVar(&o.listenDebug, "listen-debug", "", "`ADDRESS` that serves profiles over HTTP at /debug/pprof/")
	flagname.AddAliases(f, map[string]string{"listen-addr": "listen-remote-api", "advertise-addr": "advertise-remote-api", "token": "join-token"})
	c.AddCommand(debugCommand(), restoreCommand(), stopContainersCommand(), stopProcessesCommand(), takeoverCommand(), tunnelsCommand())
	return c
}

func (o options) config(log io.Writer) (node.Config, error) {
	var level slog.Level
	if err := level.UnmarshalText([]byte(o.logLevel)); err != nil {
		return node.Config{}, fmt.Errorf("--log-level %q: choose debug, info, warn or error", o.logLevel)
	}
	availability, ok := api.NodeSpec_Availability_value[strings.ToUpper(o.availability)]
	if !ok {
		return node.Config{}, fmt.Errorf("--availability %q: choose active, pause or drain", o.availability)
	}
	token := o.joinToken
	if token == "" && o.joinTokenFile == "" {
		token = strings.TrimSpace(os.Getenv(joinTokenVariable))
	}
	switch {
	case o.joinAddr == "" && o.joinToken != "":
		return node.Config{}, fmt.Errorf("--join-token without --join-addr: specify the manager to join")
	case o.joinAddr == "" && o.joinTokenFile != "":
		return node.Config{}, fmt.Errorf("--join-token-file without --join-addr: specify the manager to join")
	case o.joinToken != "" && o.joinTokenFile != "":
		return node.Config{}, fmt.Errorf("--join-token and --join-token-file: give one of them")
	case o.joinAddr != "" && o.autolock:
		return node.Config{}, fmt.Errorf("--autolock with --join-addr: the flag only applies to a new swarm; use 'swarmctl cluster update --autolock' on an existing one")
	}
	unlock, err := givenUnlockKey(o.unlockKey, o.unlockKeyFile)
	if err != nil {
		return node.Config{}, err
	}
	if err := o.checkNetworks(); err != nil {
		return node.Config{}, err
	}
	generic, err := model.ParseGenericResources(o.generic)
	if err != nil {
		return node.Config{}, fmt.Errorf("--generic-node-resources: %w", err)
	}
	var registry *prometheus.Registry // nil disables metrics, which have a small cost per write
	if o.listenMetrics != "" {
		registry = prometheus.NewRegistry()
		registry.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	}
	return node.Config{
		StateDir:        o.stateDir,
		Socket:          o.socket,
		Listen:          o.listen,
		Advertise:       o.advertise,
		DataPathAddr:    o.dataPathAddr,
		FirewallFile:    o.firewallFile,
		HoldData:        true,
		JoinAddr:        o.joinAddr,
		JoinToken:       token,
		JoinTokenFile:   o.joinTokenFile,
		NoRejoin:        o.noRejoin,
		Availability:    api.NodeSpec_Availability(availability),
		Hostname:        o.hostname,
		Generic:         generic,
		Executor:        o.executor,
		Engine:          socketPath(o.engine),
		EngineCertsDir:  shippednode.EngineCertsDir,
		AssumeIPVS:      os.Getenv(assumeIPVSVariable) == "1",
		Takeover:        o.takeover,
		DockerAPI:       socketPath(o.dockerAPI),
		DockerAPIGroup:  o.dockerAPIGroup,
		PluginDir:       o.pluginDir,
		DefaultTaskUser: o.defaultTaskUser,
		Gossip:          o.gossip,
		NoExec:          o.noExec,
		StopTasks:       o.stopTasks,
		UnlockKey:       unlock,
		AutoLock:        o.autolock,
		AddressPools:    o.addressPools,
		SubnetSize:      o.subnetSize,
		DataPathPort:    o.dataPathPort,
		ForceNewCluster: o.forceNew,
		ListenUserAPI:   o.listenUserAPI,
		UserAPINames:    o.userAPINames,
		ListenUI:        o.listenUI,
		UICert:          o.uiCert,
		UIKey:           o.uiKey,
		ListenMetrics:   o.listenMetrics,
		ListenDebug:     o.listenDebug,
		Version:         version.String(),
		Metrics:         registry,
		Log:             slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{Level: level})),

		IgnoreAuthorizationPlugins: o.ignoreAuthorization,
	}, nil
}

// socketPath returns the path of a socket that may be given as a unix:// URL.
func socketPath(given string) string { return strings.TrimPrefix(given, "unix://") }

// checkNetworks validates the network flags of a new swarm.
func (o options) checkNetworks() error {
	if o.joinAddr != "" && len(o.addressPools) > 0 {
		return fmt.Errorf("--default-addr-pool with --join-addr: the flag only applies to a new swarm; omit it")
	}
	if err := model.CheckAddressPools(o.addressPools, o.subnetSize); err != nil {
		return fmt.Errorf("--default-addr-pool: %w", err)
	}
	if o.dataPathPort < 1024 || o.dataPathPort > 49151 {
		return fmt.Errorf("--data-path-port %d: choose a port from 1024 to 49151", o.dataPathPort)
	}
	return nil
}
