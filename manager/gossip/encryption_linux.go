package gossip

import (
	"errors"
	"net"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"skep/internal/state"
	"skep/model"
)

// CheckEncryption returns a Precondition error if the kernel cannot encrypt overlay
// traffic. An engine on such a kernel drops that traffic silently. CheckEncryption
// returns nil if it lacks the privileges to check.
func CheckEncryption() error {
	// Add and delete the kind of IPsec state that engines use, between two loopback
	// addresses. A separate network namespace would need a thread that exits afterwards,
	// which would kill any child process started from that thread.
	probe := &netlink.XfrmState{
		Src: net.IPv4(127, 0, 0, 1), Dst: net.IPv4(127, 0, 0, 2), Spi: 256, Reqid: 1,
		Proto: netlink.XFRM_PROTO_ESP, Mode: netlink.XFRM_MODE_TRANSPORT,
		Aead: &netlink.XfrmStateAlgo{Name: "rfc4106(gcm(aes))", Key: make([]byte, 20), ICVLen: 64},
	}
	switch err := netlink.XfrmStateAdd(probe); {
	case err == nil:
		_ = netlink.XfrmStateDel(probe) // a leftover state matches no traffic
	case errors.Is(err, unix.EPROTONOSUPPORT), errors.Is(err, unix.ENOSYS):
		return model.Errorf(model.Precondition, "this manager's kernel has no IPsec (ESP), and engines on such a kernel drop all traffic of an encrypted network; "+
			"omit the encrypted option or, if the engines' kernels support IPsec, set the label %s=unchecked", state.EncryptionLabel)
	}
	return nil
}
