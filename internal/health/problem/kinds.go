package problem

import (
	"time"

	"skep/api/skep"
)

// Each kind needs a declaration below, and a row in the table of TestEveryKindStartsWorsensAndEnds.
const (
	QuorumLost Kind = iota
	DiskFull
	ManagerJoining
	ReachabilityUnknown
	ManagerBehind
	PromotionIncomplete
	SharedHost
	MixedVersions
	OneManager
	TwoManagers
	EvenManagers
	ManyManagers

	CertificateExpiring
	CertificateExpired
	RootExpiring
	RootExpired
	RotationBlocked

	NodeDown
	NodeFlapping
	MassSilence
	NodesRefused
	SwarmdDown
	AddressMismatch
	EngineProblem
	EngineNotJoined
	EngineHangs
	EngineUnfamiliar
	UnpairedEngine
	AuthorizationBypassed
	DiskLow
	InodesLow
	PruneFailing
	MemoryLow
	MemoryLimitsIgnored
	LogsNotRotated

	NetworkBlocked
	NetworkWrongSource
	NetworkMTU
	NetworkUnencrypted
	TunnelsFailing
	IPsecVersions
	PortNotListening
	PortRefused
	FirewallOff
	FirewallOpen
	FirewallUnreported
	FirewallFailing
	FirewallOutdated
	EngineRulesMissing
	ForwardingOff
	ForwardDropped
	SubnetOverlap
	NoResolver
	NoIPVS

	ServiceFailing
	RoutineExits
	ReplicasTogether
	ProjectScattered
	OutOfMemory
	CheckFailing
	DeviceMissing
	FilesLeftBehind
	FilesNotKept
	StoppedFromOutside
	UnmanagedContainer
	UpdateRolledBack
	DeployRolledBack
	RunFailed
	RunOverdue
	DataLeftBehind
	OutdatedCopy
	DataMissing
	DataUnconfirmed
	DataNotRestored
	OutsideWriter
	TwoWriters
	StoppedWriter
	ComposeDuplicate
	VolumeSplit
	AnonymousData
	StaleCopy

	ServiceNotListening
	BindsHostName
	SiteFailing
	SiteCertificate
	SiteUnchecked
	ServiceMisrouted
	HostPortMoved
	PortInMesh

	NoBackups
	BackupsSuspended
	BackupsSuperseded
	BackupFailing
	DataUncovered
	DataShrunk
	PauseLong
	PauseSplit
	RepositoryDamaged
	RepositoryFailing
	WithdrawalUnsaved
	AppendOnly

	ImageLost
	ImageNotCopied
	ImageNotPulled
	AutoUpdate
	AutoUpdateSkipped

	LoginHelperFailing
	LoginRefused
	DeployedLoginRefused
	UserExpiring
	UserCertificateExpiring
	ReceiverFailing

	kindCount
)

const (
	note     = skep.Problem_NOTE
	warning  = skep.Problem_WARNING
	critical = skep.Problem_CRITICAL

	// RejoinEngine is the advice for an engine whose containers keep it from changing its address.
	RejoinEngine = "stop any container that you have attached to an overlay network yourself, and run " +
		"'swarmd stop-containers /run/docker.sock --engine /run/docker.sock': swarmd joins the engine again as the same node, and its tasks return"
	// AddManager is the advice for a swarm that has no worker to promote.
	AddManager = "add a machine with 'swarmctl node add --manager ssh://USER@HOST'"

	// SkipSiteCheck ends the advice for a port or site that may be meant to stay silent.
	SkipSiteCheck = "if that is intended, set the service label skep.site-check=off"

	addManagers = "run three managers: " + AddManager
	logIn       = "'swarmctl registry login {name} --username USER --password-stdin'"
	runAgain    = "see 'swarmctl job history {name}', and start a run with 'swarmctl job run {name}'"
)

var declarations = [kindCount]declaration{
	QuorumLost: {
		name: "quorum-lost", severity: critical,
		remedy: "start the missing managers; if they are permanently lost, " +
			"restart swarmd on a remaining one with --force-new-cluster added to its flags",
	},
	DiskFull: {
		name: "disk-full", severity: critical, hides: []Kind{ManagerBehind},
		remedy: "free some space on {name}; it recovers without a restart",
	},
	ManagerJoining: {
		name: "manager-joining", severity: note,
		remedy: "wait; it becomes a voter once it has caught up",
	},
	ReachabilityUnknown: {
		name: "reachability-unknown", severity: note, hides: []Kind{NodeDown, DiskFull, ManagerBehind},
		remedy: "try again in a moment",
	},
	ManagerBehind: {
		name: "manager-behind", severity: warning,
		remedy: "check the disk and network of {name}",
	},
	PromotionIncomplete: {
		name: "promotion-incomplete", severity: note,
		remedy: "if this persists, check 'swarmctl node inspect {name}' and that node's swarmd log",
	},
	SharedHost: {
		name: "shared-host", severity: note, worst: warning,
		remedy: "run each manager on a separate machine",
	},
	MixedVersions: {
		name: "mixed-versions", severity: note,
		remedy: "finish the upgrade with 'swarmctl cluster upgrade'",
	},
	OneManager: {name: "one-manager", severity: note, remedy: addManagers},
	TwoManagers: {
		name: "two-managers", severity: warning, remedy: addManagers,
		settling: 10 * time.Minute, // every swarm passes through this on its way to three
	},
	EvenManagers: {name: "even-managers", severity: note, remedy: "promote one more node, or demote one"},
	ManyManagers: {name: "many-managers", severity: note, remedy: "demote some managers"},

	CertificateExpiring: {
		name: "certificate-expiring", severity: warning,
		remedy: "check the swarmd log on {name} for renewal errors",
	},
	CertificateExpired: {
		name: "certificate-expired", severity: critical, hides: []Kind{CertificateExpiring},
		remedy: "check the clock of {name} and restart swarmd there to request a new certificate",
	},
	RootExpiring: {
		name: "root-expiring", severity: warning,
		remedy: "rotate it with 'swarmctl cluster rotate-ca'",
	},
	RootExpired: {
		name: "root-expired", severity: critical, hides: []Kind{RootExpiring},
		remedy: "check the clocks of the managers",
	},
	RotationBlocked: {
		name: "rotation-blocked", severity: warning,
		remedy: "repair {name}, or remove it with 'swarmctl node rm --force {name}'",
	},

	NodeDown: {
		name: "node-down", severity: warning, worst: critical,
		hides: []Kind{
			NodeFlapping, DiskFull, ManagerBehind, SwarmdDown, AddressMismatch, EngineProblem, EngineHangs, DiskLow, InodesLow, MemoryLow,
			FirewallFailing, TunnelsFailing, EngineRulesMissing, ForwardingOff, ForwardDropped, PruneFailing, EngineNotJoined,
		},
		remedy: "start it again; if it is permanently lost, run 'swarmctl node rm {name}'",
	},
	NodeFlapping: {
		name: "node-flapping", severity: warning, worst: critical,
		remedy: "check its power, memory and network",
	},
	MassSilence: {
		name: "mass-silence", severity: critical,
		remedy: "check the network and the managers' load; " +
			"to replace a lost node's tasks now, run 'swarmctl node rm --force NODE'",
	},
	NodesRefused: {
		name: "nodes-refused", severity: warning,
		remedy: "on each, run 'swarmctl cluster leave' to stop its tasks ('docker swarm leave' if it has no swarmd), " +
			"then join it again if it belongs in the swarm",
	},
	SwarmdDown: {
		name: "swarmd-down", severity: warning,
		hides:  []Kind{AddressMismatch, EngineProblem, EngineHangs, FirewallFailing, TunnelsFailing, EngineRulesMissing, ForwardingOff, ForwardDropped},
		remedy: "start swarmd on {name}",
	},
	AddressMismatch: {
		name: "address-mismatch", severity: critical, hides: []Kind{EngineProblem},
		remedy: "on {name}, check the addresses in /etc/default/swarmd and run 'systemctl restart swarmd'; if the problem is " +
			"still there a minute later, " + RejoinEngine,
	},
	EngineProblem: {
		name: "engine-problem", severity: warning, hides: []Kind{EngineNotJoined},
		remedy: "fix that on {name}; swarmd keeps checking the engine",
	},
	EngineNotJoined: {
		name: "engine-not-joined", severity: warning,
		remedy: "let {name} connect to that TCP port; 'journalctl --unit swarmd' on {name} shows each failure",
	},
	EngineUnfamiliar: {
		name: "engine-unfamiliar", severity: warning,
		remedy: "upgrade Skep, or install the previous version of Docker on {name}; if Skep is current, report this as a bug",
	},
	EngineHangs: {
		name: "engine-hangs", severity: warning, hides: []Kind{EngineProblem},
		remedy: "unless {name} is merely overloaded, run 'systemctl restart containerd docker' there, which restarts its tasks",
	},
	UnpairedEngine: {
		name: "unpaired-engine", severity: warning,
		remedy: "restart swarmd there with --engine; if that engine has left the swarm, run 'swarmctl node rm {name}'",
	},
	AuthorizationBypassed: {
		name: "authorization-bypassed", severity: warning,
		remedy: "give such tasks the label skep.docker-api=read, and start swarmd on {name} without --docker-api-group",
	},
	DiskLow: {
		name: "disk-low", severity: warning, worst: critical, hides: []Kind{InodesLow},
		remedy: "run 'swarmctl image prune --node {name}'; 'docker system df' there shows the rest",
	},
	InodesLow: {
		name: "inodes-low", severity: warning, worst: critical,
		remedy: "images and build caches have the most files: run 'swarmctl image prune --node {name}', and 'docker builder prune' there",
	},
	PruneFailing: {
		name: "prune-failing", severity: warning,
		remedy: "fix the cause, and run 'swarmctl image prune --node {name}'",
	},
	MemoryLow: {
		name: "memory-low", severity: warning,
		remedy: "see 'swarmctl stats --no-stream'; give the services that grow a memory limit, or give {name} more memory or fewer tasks",
	},
	MemoryLimitsIgnored: {
		name: "memory-limits-ignored", severity: warning,
		remedy: EnableMemoryCgroup,
	},
	LogsNotRotated: {
		name: "logs-not-rotated", severity: note,
		remedy: "run 'swarmctl cluster update --log-driver json-file --log-opt max-size=10m --log-opt max-file=3'; " +
			"running tasks get that limit with 'swarmctl service restart SERVICE'",
	},

	NetworkBlocked: {
		name: "network-blocked", severity: warning,
		remedy: "allow that traffic to {name} in the firewalls of the machines and of their provider, " +
			"then run 'swarmctl network check'",
	},
	NetworkWrongSource: {
		name: "network-wrong-source", severity: warning,
		remedy: "on {name}, give the routes to the other nodes its data path address as their src, " +
			"or remove the NAT between the nodes; then run 'swarmctl network check'",
	},
	NetworkMTU: {
		name: "network-mtu", severity: note, worst: warning,
		remedy: "remove those networks, after the stacks and services that use them, " +
			"and create them again without a larger MTU of their own",
	},
	NetworkUnencrypted: {
		name: "network-unencrypted", severity: note, worst: warning,
		remedy: "run 'swarmctl cluster update --encryption'",
	},
	TunnelsFailing: {
		name: "tunnels-failing", severity: warning,
		remedy: "fix that on {name}; swarmd keeps trying",
	},
	IPsecVersions: {
		name: "ipsec-versions", severity: warning,
		remedy: "upgrade Docker on those machines to a version after 29.2.0",
	},
	PortNotListening: {
		name: "port-not-listening", severity: warning,
		remedy: "repair any broken link that 'swarmctl network check' shows, and run 'modprobe ip_vs' on {name}; " +
			"if the port stays closed, restart dockerd there, which restarts its tasks",
	},
	PortRefused: {
		name: "port-refused", severity: warning,
		remedy: "let the program listen on another port than the published one",
	},
	FirewallOff: {
		name: "firewall-off", severity: note,
		remedy: "run 'swarmctl cluster update --firewall', which admits only the swarm's nodes to those ports",
	},
	FirewallOpen: {
		name: "firewall-open", severity: warning,
		remedy: "give {name} a swarmd with 'swarmctl node add ssh://USER@HOST'",
	},
	FirewallUnreported: {
		name: "firewall-unreported", severity: warning,
		remedy: "give {name} a swarmd with 'swarmctl node add ssh://USER@HOST'",
	},
	FirewallFailing: {
		name: "firewall-failing", severity: warning,
		remedy: "fix that on {name}; swarmd keeps trying",
	},
	FirewallOutdated: {
		name: "firewall-outdated", severity: warning,
		remedy: "start or unlock swarmd on {name}",
	},
	EngineRulesMissing: {
		name: "docker-rules-missing", severity: critical,
		remedy: "run 'systemctl restart docker' on {name}, which restarts its tasks; from then on, load rules there with " +
			"'nft -f FILE', from a file without 'flush ruleset'",
	},
	ForwardingOff: {
		name: "forwarding-off", severity: critical,
		remedy: "run 'sysctl -w net.ipv4.ip_forward=1' on {name}; to keep it after a boot, put that setting into a file in /etc/sysctl.d, " +
			"and remove any line that turns it off from there, /etc/sysctl.conf or /etc/ufw/sysctl.conf",
	},
	ForwardDropped: {
		name: "forward-dropped", severity: critical,
		remedy: "run 'iptables -P FORWARD ACCEPT' on {name}, or with ufw 'ufw default allow routed'; " +
			"if that machine must not route between its other networks, add rules for that first",
	},
	NoResolver: {
		name: "no-resolver", severity: warning,
		remedy: "restart each of those services with 'swarmctl service restart SERVICE'",
	},
	NoIPVS: {
		name: "no-ipvs", severity: warning,
		remedy: "give those services deploy: {endpoint_mode: dnsrr}, and their ports mode: host; or give {name} a kernel with IPVS",
	},
	SubnetOverlap: {
		name: "subnet-overlap", severity: note, worst: warning,
		remedy: "remove the network, after the stacks and services that use it, and create it again without a subnet of its own",
	},

	ServiceFailing: {
		name: "service-failing", severity: warning, worst: critical,
		hides:  []Kind{ServiceNotListening, SiteFailing, SiteCertificate, CheckFailing},
		remedy: "see 'swarmctl service explain {name}'",
	},
	RoutineExits: {
		name: "routine-exits", severity: note,
		remedy: "if it is not meant to exit, see 'swarmctl service logs {name}'",
	},
	ReplicasTogether: {
		name: "replicas-together", severity: note,
		remedy: "spread them with 'swarmctl cluster rebalance --apply'",
	},
	ProjectScattered: {
		name: "project-scattered", severity: note,
		remedy: "gather it with 'swarmctl stack move {name} --to NODE'",
	},
	OutOfMemory: {
		name: "out-of-memory", severity: warning,
		remedy: "its node had no memory left: see 'swarmctl stats --no-stream', and give the services that grow a memory limit",
	},
	CheckFailing: {
		name: "check-failing", severity: warning,
		remedy: "see 'swarmctl service logs {name}', and check the load of its machine",
	},
	FilesLeftBehind: {
		name: "files-left-behind", severity: warning,
		remedy: "if the service needs such files, keep them in a volume",
	},
	FilesNotKept: {
		name: "files-not-kept", severity: note,
		remedy: "keep such files in volumes, or use Docker's default storage driver",
	},
	DeviceMissing: {
		name: "device-missing", severity: warning,
		remedy: "connect it again; the task then restarts by itself",
	},
	StoppedFromOutside: {
		name: "stopped-from-outside", severity: warning, worst: critical,
		remedy: "stop a project's service with 'swarmctl stop'",
	},
	UnmanagedContainer: {
		name: "unmanaged-container", severity: warning,
		remedy: "let it finish, or stop it with 'docker stop'",
	},
	UpdateRolledBack: {
		name: "update-rolled-back", severity: warning,
		remedy: "find the cause with 'swarmctl service ps --all {name}', then update it again",
	},
	DeployRolledBack: {
		name: "deploy-rolled-back", severity: warning,
		remedy: "see 'swarmctl stack history {name}', fix the cause and deploy again",
	},
	RunFailed:    {name: "run-failed", severity: warning, hides: []Kind{RunOverdue}, remedy: runAgain},
	RunOverdue:   {name: "run-overdue", severity: warning, remedy: runAgain},
	OutdatedCopy: {name: "outdated-copy", severity: note, remedy: "list them with 'swarmctl volume ls'"},
	DataLeftBehind: {
		name: "data-left-behind", severity: warning,
		remedy: "list them with 'swarmctl volume claims'",
	},
	DataMissing: {
		name: "data-missing", severity: warning, hides: []Kind{DataUnconfirmed},
		remedy: "list them with 'swarmctl volume claims'",
	},
	DataUnconfirmed: {
		name: "data-unconfirmed", severity: warning,
		remedy: "list them with 'swarmctl volume claims'",
	},
	DataNotRestored: {
		name: "data-not-restored", severity: warning, worst: critical,
		remedy: "start the nodes that still exist, then run 'swarmctl volume restore --all'",
	},
	OutsideWriter: {
		name: "outside-writer", severity: warning,
		remedy: "list them with 'swarmctl volume ls'",
	},
	TwoWriters: {name: "two-writers", severity: critical, remedy: "list them with 'swarmctl volume ls'"},
	StoppedWriter: {
		name: "stopped-writer", severity: warning,
		remedy: "list them with 'docker compose ls --all' on each node",
	},
	ComposeDuplicate: {
		name: "compose-duplicate", severity: warning,
		remedy: "list them with 'docker compose ls' on each node",
	},
	VolumeSplit: {
		name: "volume-split", severity: warning,
		remedy: "let one node run all services that mount it, and this report shows the next steps; " +
			"if the copies are intended, set deploy.placement.max_replicas_per_node",
	},
	AnonymousData: {
		name: "anonymous-data", severity: warning,
		remedy: "give those paths named volumes; this report then shows the next ones",
	},
	StaleCopy: {name: "stale-copy", severity: warning, remedy: "deploy the project again"},

	ServiceNotListening: {
		name: "service-not-listening", severity: warning, hides: []Kind{SiteFailing, BindsHostName},
		remedy: "see 'swarmctl service logs {name}'; " + SkipSiteCheck,
	},
	BindsHostName: {name: "binds-host-name", severity: warning, remedy: "set HOSTNAME=0.0.0.0 in its environment"},
	SiteFailing: {
		name: "site-failing", severity: note, worst: warning, hides: []Kind{ServiceMisrouted},
		remedy: "see 'swarmctl service logs {name}', and run 'swarmctl network check'",
	},
	SiteCertificate: {
		name: "site-certificate", severity: warning,
		remedy: "check that the name points to Traefik's machine, and that ports 80 and 443 are open there",
	},
	SiteUnchecked: {
		name: "site-unchecked", severity: note,
		remedy: "watch it with an outside monitor",
	},
	ServiceMisrouted: {
		name: "service-misrouted", severity: warning,
		remedy: "correct its labels or networks; " + SkipSiteCheck,
	},
	HostPortMoved: {
		name: "host-port-moved", severity: note,
		remedy: "point DNS or the load balancer at the new machine, unless you have done so; this note ends a day after the move",
	},
	PortInMesh: {
		name: "port-in-mesh", severity: note,
		remedy: "in its Compose file, give each port mode: host to open it only on its machine, or mode: ingress to keep the mesh, " +
			"and run 'swarmctl up'",
	},

	NoBackups: {
		name: "no-backups", severity: note,
		remedy: "choose a repository with 'swarmctl backup init REPOSITORY --key-out ~/recovery.env'",
	},
	BackupsSuspended: {
		name: "backups-suspended", severity: warning,
		remedy: "unless this swarm is a drill, run 'swarmctl backup resume'",
	},
	BackupsSuperseded: {
		name: "backups-superseded", severity: critical,
		remedy: "if this swarm was replaced or is a clone, shut it down; if it is the real one, stop the other and run 'swarmctl backup resume'",
	},
	BackupFailing: {
		name: "backup-failing", severity: warning, worst: critical, hides: []Kind{PauseLong},
		remedy: "fix the cause, and run 'swarmctl backup run {name}'",
	},
	DataUncovered: {
		name: "data-uncovered", severity: warning,
		remedy: "see 'swarmctl backup ls'; to leave one mount out, add it to the service label skep.backup.exclude",
	},
	DataShrunk: {
		name: "data-shrunk", severity: warning,
		remedy: "see 'swarmctl backup ls'",
	},
	PauseLong: {
		name: "backup-pause-long", severity: warning,
		remedy: "save a dump of the database instead, with the service label skep.backup.command, or raise skep.backup.max-pause",
	},
	PauseSplit: {
		name: "backup-pause-split", severity: warning,
		remedy: "raise the label skep.backup.max-pause on each of the stack's services with data, or save a dump of the database with skep.backup.command",
	},
	RepositoryDamaged: {
		name: "repository-damaged", severity: critical, hides: []Kind{RepositoryFailing},
		remedy: "follow \"Repair a damaged repository\" in docs/reference/backups.md, which ends with 'swarmctl backup check'",
	},
	RepositoryFailing: {
		name: "repository-failing", severity: warning,
		remedy: "fix the cause, then run 'swarmctl backup check' and 'swarmctl backup run'",
	},
	WithdrawalUnsaved: {
		name: "withdrawal-unsaved", severity: warning,
		remedy: "make the backup storage accept writes from the leader, which keeps trying",
	},
	AppendOnly: {
		name: "append-only", severity: note,
		remedy: "remove them now and then from another machine, as \"Remove old backups yourself\" in docs/reference/backups.md shows",
	},

	ImageLost: {
		name: "image-lost", severity: warning,
		remedy: "start the managers that are down, or ship it again with 'swarmctl stack deploy --compose --build'",
	},
	ImageNotCopied: {
		name: "image-not-copied", severity: warning,
		remedy: "fix the cause; the manager keeps trying, and 'swarmctl image ls' counts the copies",
	},
	ImageNotPulled: {
		name: "image-not-pulled", severity: warning,
		remedy: "fix that on {name}; its swarmd checks again every few seconds",
	},
	AutoUpdate: {
		name: "auto-update", severity: note, worst: critical,
		remedy: "see 'swarmctl -p {name} status'",
	},
	AutoUpdateSkipped: {
		name: "auto-update-skipped", severity: warning,
		remedy: "fix the cause, or update the project yourself with 'swarmctl up --pull always'",
	},

	LoginHelperFailing: {
		name: "login-helper-failing", severity: warning, hides: []Kind{LoginRefused},
		remedy: "make the helper work on every manager, or replace it with " + logIn,
	},
	LoginRefused: {
		name: "login-refused", severity: warning,
		remedy: "store a new one with " + logIn,
	},
	DeployedLoginRefused: {
		name: "deployed-login-refused", severity: warning,
		remedy: "store a lasting one with " + logIn + ", and deploy without --with-registry-auth from then on",
	},
	UserExpiring: {
		name: "user-expiring", severity: warning, worst: critical, hides: []Kind{UserCertificateExpiring},
		remedy: "run 'swarmctl user renew {name} --out DIR' and replace its files, or 'swarmctl user rm {name}'",
	},
	UserCertificateExpiring: {
		name: "user-certificate-expiring", severity: warning, worst: critical,
		remedy: "replace it everywhere with the files from 'swarmctl user renew {name} --out DIR'; " +
			"this warning ends when they have been used, and the old one has not for a day",
	},
	ReceiverFailing: {
		name: "receiver-failing", severity: warning,
		remedy: "try it with 'swarmctl notify test {name}'",
	},
}

// EnableMemoryCgroup is the remedy for a machine whose engine drops memory limits.
const EnableMemoryCgroup = "add 'cgroup_enable=memory' to its kernel's command line, which a Raspberry Pi has in " +
	"/boot/firmware/cmdline.txt, and reboot it"
