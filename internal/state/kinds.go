package state

import (
	"slices"
	"strings"

	"skep/api"
)

// The kinds of Skep's own resources. Each is also the ID and name of its extension.
const (
	RemovedNodeKind    = "skep.removed-node"
	NetworkKeysKind    = "skep.network-keys"
	DashboardTokenKind = "skep.ui-token"
	TakeoverKind       = "skep.takeover"
	ReleaseKind        = "skep.release"
	UserKind           = "skep.user"
	UserAuthorityKind  = "skep.user-ca"
	AuditKind          = "skep.audit"
	AuditDenialKind    = "skep.audit-denial"
	AuditAccessKind    = "skep.audit-access"
	JobScheduleKind    = "skep.schedule"
	VolumeClaimKind    = "skep.volume-claim"
	InventoryKind      = "skep.inventory"
	VolumeMoveKind     = "skep.volume-move"
	StackHistoryKind   = "skep.stack-history"
	StackContentKind   = "skep.stack-content"
	StackJobKind       = "skep.stack-job"
	ServiceMountsKind  = "skep.service-mounts"
	HostNameKind       = "skep.host-name"
	RegistryLoginKind  = "skep.registry-login"
	ReceiverKind       = "skep.receiver"
	DrainSilenceKind   = "skep.drain-silence"

	VolumeDefinitionKind = "skep.volume-definition"
	ProjectMachinesKind  = "skep.project-machines"
	UnattendedUpdateKind = "skep.unattended-update"

	DeployKind          = "skep.deploy"
	DeployFilesKind     = "skep.deploy-files"
	DeployReturnKind    = "skep.deploy-return"
	DataRollbackKind    = "skep.data-rollback"
	NetworkFindingsKind = "skep.network-findings"
	HostNetworkKind     = "skep.host-network"
	SiteFindingsKind    = "skep.site-findings"
	SiteHoldKind        = "skep.site-hold"

	BackupKeysKind    = "skep.backup-keys"
	BackupPlanKind    = "skep.backup-plan"
	DataBackupKind    = "skep.data-backup"
	VolumeRestoreKind = "skep.volume-restore"

	ShippedImageKind  = "skep.image"
	RestoredImageKind = "skep.restored-image"
	AutoUpdatesKind   = "skep.auto-updates"
)

// Kind is a resource kind that Skep defines.
type Kind struct {
	Name string
	// Description is stored in the kind's extension.
	Description string
	// Confidential keeps the payloads of the kind out of every API response; see [Redacted]. Docker's
	// managers would return them, so the kind's feature must be refused in a trial and block a revert.
	Confidential bool
}

// Kinds returns every resource kind that Skep defines.
func Kinds() []Kind {
	return []Kind{
		{Name: RemovedNodeKind, Description: "Nodes removed from the swarm, kept until their certificates expire."},
		{Name: NetworkKeysKind},
		{Name: VolumeClaimKind, Description: "The nodes that hold the local data of services."},
		{Name: InventoryKind, Description: "The local volumes that the nodes have reported."},
		{Name: VolumeMoveKind, Description: "The running and the latest moves of local volumes."},
		{Name: BackupKeysKind, Description: "The backup repository and its credentials.", Confidential: true},
		{Name: BackupPlanKind, Description: "The schedule and the runs of backups."},
		{Name: DataBackupKind, Description: "The latest backup of a volume, a folder or the swarm's state."},
		{Name: VolumeRestoreKind, Description: "The running and the latest restores of local data."},
		{Name: VolumeDefinitionKind, Description: "The volumes that services gave a driver or driver options."},
		{Name: NetworkFindingsKind, Description: "The lasting faults of the network between nodes."},
		{Name: SiteFindingsKind, Description: "The sites that have answered, and the lasting faults of sites and ports."},
		{Name: SiteHoldKind, Description: "The services of a stack whose visitors are held."},
		{Name: HostNetworkKind, Description: "The addresses and routes that the machines have reported."},
		{Name: JobScheduleKind, Description: "The runs of scheduled jobs."},
		{Name: DashboardTokenKind, Description: "Hashes of dashboard tokens."},
		{Name: UserKind, Description: "The users of the user port."},
		{Name: UserAuthorityKind, Description: "The certificate authority of the users.", Confidential: true},
		{Name: AuditKind, Description: "Changes and sessions in the audit log."},
		{Name: AuditDenialKind, Description: "Denials in the audit log."},
		{Name: AuditAccessKind, Description: "Accesses in the audit log."},
		{Name: ReceiverKind, Description: "The receivers of notifications.", Confidential: true},
		{Name: DrainSilenceKind, Description: "Until when drained nodes cause no notifications."},
		{Name: TakeoverKind},
		{Name: ReleaseKind, Description: "The release to which every manager has been upgraded."},
		{Name: StackHistoryKind, Description: "The revisions of a stack."},
		{Name: StackContentKind, Description: "A piece of the content of a stack's revision."},
		{Name: StackJobKind, Description: "The runs of a stack's job."},
		{Name: ServiceMountsKind, Description: "The relative paths and the pin of a project's service."},
		{Name: ProjectMachinesKind, Description: "The machines of a project's single services."},
		{Name: RestoredImageKind, Description: "An image from a restored state, which may be older than the data of its service."},
		{Name: AutoUpdatesKind, Description: "The tags that a stack follows, and its last automatic update."},
		{Name: HostNameKind, Description: "The host name of a project's replica with data."},
		{Name: UnattendedUpdateKind, Description: "The running or the latest unattended update of a stack."},
		{Name: DeployKind, Description: "The running and the latest deploys of stacks."},
		{Name: DeployFilesKind, Description: "A piece of the stack that a running deploy writes.", Confidential: true},
		{Name: DeployReturnKind, Description: "The spec to which an undo returns a service.", Confidential: true},
		{Name: DataRollbackKind, Description: "The running or the latest rollback of a stack with its data."},
		{Name: ShippedImageKind, Description: "The images that the managers hold.", Confidential: true},
		{Name: RegistryLoginKind, Description: "Logins for image registries.", Confidential: true},
	}
}

// Redacted returns r as the API may show it: without its payload if its kind is confidential. A
// reserved kind that only a later release defines counts as confidential.
func Redacted(r *api.Resource) *api.Resource {
	public := func(k Kind) bool { return k.Name == r.GetKind() && !k.Confidential }
	if !Reserved(r.GetKind()) || slices.ContainsFunc(Kinds(), public) {
		return r
	}
	return &api.Resource{Id: r.Id, Meta: r.Meta, Annotations: r.Annotations, Kind: r.Kind}
}

// Reserved reports whether a resource kind is reserved for Skep and therefore read-only for users.
func Reserved(kind string) bool { return strings.HasPrefix(kind, Prefix) }

// Registration returns the extension that the caller must create before it writes a resource of one of
// [Kinds]. needed is false if the extension exists. named looks up an extension by name.
func Registration(kind string, named func(string) (*api.Extension, bool)) (e *api.Extension, needed bool) {
	if _, exists := named(kind); exists {
		return nil, false
	}
	for _, k := range Kinds() {
		if k.Name == kind {
			return &api.Extension{Id: kind, Annotations: &api.Annotations{Name: kind}, Description: k.Description}, true
		}
	}
	panic("state: resource kind " + kind + " is missing from Kinds")
}
