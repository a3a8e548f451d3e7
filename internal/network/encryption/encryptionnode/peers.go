package encryptionnode

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"syscall"
	"time"

	"golang.zx2c4.com/wireguard/wgctrl"
	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"skep/api/skep"
	"skep/internal/network/encryption"
)

// keepalive holds the way through a router open.
const keepalive = 25 * time.Second

// configure gives the device its key, its port and its peers. It changes only what differs, so that sessions go on.
func configure(device string, key wgtypes.Key, plan *skep.WireGuardPlan) error {
	client, err := wgctrl.New()
	if err != nil {
		return err
	}
	defer func() { _ = client.Close() }()
	current, err := client.Device(device)
	if err != nil {
		return fmt.Errorf("read the device %s: %w", device, err)
	}
	var changes wgtypes.Config
	if current.PrivateKey != key || current.ListenPort != encryption.Port {
		changes.PrivateKey, changes.ListenPort = &key, new(encryption.Port)
	}
	changes.Peers = peerChanges(current.Peers, plan.GetPeers())
	if changes.PrivateKey == nil && len(changes.Peers) == 0 {
		return nil
	}
	err = client.ConfigureDevice(device, changes)
	if errors.Is(err, syscall.EADDRINUSE) {
		return fmt.Errorf("another program uses UDP %d: stop it, or give it another port", encryption.Port)
	}
	return err
}

// peerChanges sets an endpoint only for a peer that is new, or has new addresses. Otherwise it keeps the one that
// WireGuard has learned, which for a machine behind a router is the only one that works.
func peerChanges(current []wgtypes.Peer, planned []*skep.WireGuardPeer) []wgtypes.PeerConfig {
	unplanned := map[wgtypes.Key][]string{}
	for _, p := range current {
		unplanned[p.PublicKey] = sortedTexts(p.AllowedIPs)
	}
	var changes []wgtypes.PeerConfig
	for _, p := range planned {
		key, err := wgtypes.ParseKey(p.GetPublicKey())
		addresses := addressesOf(p)
		if err != nil || len(addresses) == 0 { // the leader accepts no such report
			continue
		}
		var allowed []net.IPNet
		for _, addr := range addresses {
			allowed = append(allowed, *hostPrefix(addr))
		}
		if !slices.Equal(unplanned[key], sortedTexts(allowed)) {
			changes = append(changes, wgtypes.PeerConfig{
				PublicKey: key, Endpoint: net.UDPAddrFromAddrPort(netip.AddrPortFrom(addresses[0], encryption.Port)),
				PersistentKeepaliveInterval: new(keepalive), ReplaceAllowedIPs: true, AllowedIPs: allowed,
			})
		}
		delete(unplanned, key)
	}
	for key := range unplanned {
		changes = append(changes, wgtypes.PeerConfig{PublicKey: key, Remove: true})
	}
	return changes
}

func hostPrefix(addr netip.Addr) *net.IPNet {
	return &net.IPNet{IP: addr.AsSlice(), Mask: net.CIDRMask(addr.BitLen(), addr.BitLen())}
}

func sortedTexts(prefixes []net.IPNet) []string {
	var texts []string
	for _, prefix := range prefixes {
		texts = append(texts, prefix.String())
	}
	slices.Sort(texts)
	return texts
}

// reachedPeers returns the public keys of the peers with which a handshake has succeeded.
func reachedPeers(device string) (map[string]bool, error) {
	client, err := wgctrl.New()
	if err != nil {
		return nil, err
	}
	defer func() { _ = client.Close() }()
	current, err := client.Device(device)
	if err != nil {
		return nil, fmt.Errorf("the device %s cannot be read: %w", device, err)
	}
	reached := map[string]bool{}
	for _, p := range current.Peers {
		reached[p.PublicKey.String()] = p.LastHandshakeTime.Unix() > 0
	}
	return reached, nil
}
