package state

import (
	"fmt"

	"skep/api"
)

// Encryption is a swarm's setting for the WireGuard tunnels between its machines.
type Encryption string

const (
	// EncryptionUnset is that of a swarm that was upgraded or taken over. It encrypts where the kernels have WireGuard.
	EncryptionUnset Encryption = ""
	// EncryptionAuto is that of a new swarm. It encrypts wherever the data path is not encrypted already.
	EncryptionAuto Encryption = "auto"
	// EncryptionOn encrypts such a path too.
	EncryptionOn Encryption = "true"
	// EncryptionOff removes the tunnels.
	EncryptionOff Encryption = "false"
)

// EncryptionOf returns the setting of a cluster.
func EncryptionOf(spec *api.ClusterSpec) Encryption {
	return Encryption(spec.GetAnnotations().GetLabels()[WireGuardLabel])
}

// CheckWireGuardLabel rejects an unknown value of WireGuardLabel.
func CheckWireGuardLabel(spec *api.ClusterSpec) error {
	switch setting := EncryptionOf(spec); setting {
	case EncryptionUnset, EncryptionAuto, EncryptionOn, EncryptionOff:
		return nil
	default:
		return fmt.Errorf("label %s is %.80q: must be auto, true or false", WireGuardLabel, setting)
	}
}
