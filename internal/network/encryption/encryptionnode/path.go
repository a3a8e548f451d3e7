package encryptionnode

import (
	"path/filepath"
	"strings"
)

// socketDir holds a control socket for each device of wireguard-go.
const socketDir = "/var/run/wireguard"

func socketOf(device string) string { return filepath.Join(socketDir, device+".sock") }

// path is the interface that has the data path address. It is zero if there is none.
type path struct {
	// driver is the kind of link, such as "wireguard".
	name, driver string
	mtu          uint32
}

func (p path) isEncrypted() bool {
	if p.driver != "tuntap" {
		return p.driver == "wireguard"
	}
	return exists(socketOf(p.name)) || strings.HasPrefix(p.name, "tailscale")
}

// PathIsEncrypted reports whether an address belongs to an interface of WireGuard or Tailscale.
func PathIsEncrypted(addr string) bool { return pathOf(addr).isEncrypted() }
