package ca

import "skep/api"

// Names in certificates. The organizational units also serve as TLS server names.
const (
	// WorkerOU is the organizational unit of a worker.
	WorkerOU = "swarm-worker"
	// ManagerOU is the organizational unit of a manager, and its usual server name.
	ManagerOU = "swarm-manager"
	// CAName is the common name of a root, and the server name for certificate requests.
	CAName = "swarm-ca"
)

// OU returns the organizational unit of a role.
func OU(role api.NodeRole) string {
	if role == api.NodeRole_MANAGER {
		return ManagerOU
	}
	return WorkerOU
}

// RoleOf returns the role of an organizational unit, or false if it is unknown.
func RoleOf(ou string) (api.NodeRole, bool) {
	switch ou {
	case ManagerOU:
		return api.NodeRole_MANAGER, true
	case WorkerOU:
		return api.NodeRole_WORKER, true
	}
	return api.NodeRole_WORKER, false
}

// VersionMetadata is the gRPC metadata key for a Skep node's version in certificate
// requests. Docker Engines do not send it.
const VersionMetadata = "skep-version"
