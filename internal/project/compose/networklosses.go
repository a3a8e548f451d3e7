package compose

import (
	"crypto/sha256"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"skep/internal/sys/escape"
)

// This file warns of what a project loses because one of its bridges becomes an overlay.

// warnOfOverlayLosses must follow takeLocalNetworks, and precede translateNetworks, which drops the IPv6 subnets.
func (t *translator) warnOfOverlayLosses() {
	var proposed []netip.Prefix // two bridges cannot have the same subnet
	for _, key := range sortedKeys(t.project.WithoutUnnecessaryResources().Networks) {
		n := t.project.Networks[key]
		if bool(n.External) || !slices.Contains([]string{"", "bridge", "overlay"}, n.Driver) {
			continue
		}
		bridge := t.bridgeFor(key)
		if lost, found := t.findLostRange(key, proposed); found {
			proposed = append(proposed, lost.subnet)
			bridge.addSubnet(lost.subnet, lost.subnetInUse)
			t.warnOfLostRange(lost, bridge)
		}
		if bridge.ipv6 {
			t.warnf(t.at("networks."+key+".enable_ipv6"),
				"the network becomes an overlay, whose services cannot reach a host that has only IPv6; %s", bridge.steps())
			n.EnableIPv6 = nil
			t.project.Networks[key] = n
		}
	}
}

// externalBridge is a bridge that the user can create to replace an overlay of the project. It has a name of its own, so
// that the same steps work while Compose's bridge exists, and after the overlay has been created.
type externalBridge struct {
	project, key, name string
	internal, ipv6     bool
	subnets            []string
	// subnetInUse is set if the project's present network may have one of subnets.
	subnetInUse bool
}

func (t *translator) bridgeFor(key string) *externalBridge {
	n := t.project.Networks[key]
	b := &externalBridge{project: t.name, key: key, name: n.Name + "-local", internal: n.Internal, ipv6: valueOr(n.EnableIPv6, false)}
	hasIPv6Subnet := false
	for _, pool := range n.Ipam.Config {
		subnet, _ := netip.ParsePrefix(pool.Subnet) // an invalid one has an error of its own
		b.addSubnet(subnet, true)
		hasIPv6Subnet = hasIPv6Subnet || subnet.Addr().Is6()
	}
	if b.ipv6 && !hasIPv6Subnet { // before Docker 27, an engine does not choose one
		b.addSubnet(uniqueLocalSubnet(b.name), false)
	}
	return b
}

// addSubnet ignores the zero value.
func (b *externalBridge) addSubnet(subnet netip.Prefix, inUse bool) {
	if subnet.IsValid() {
		b.subnets = append(b.subnets, subnet.String())
		b.subnetInUse = b.subnetInUse || inUse
	}
}

// uniqueLocalSubnet derives a private IPv6 subnet from a name.
func uniqueLocalSubnet(name string) netip.Prefix {
	sum := sha256.Sum256([]byte(name))
	address := [16]byte{0xfd}
	copy(address[1:6], sum[:])
	return netip.PrefixFrom(netip.AddrFrom16(address), 64)
}

func (b *externalBridge) createCommand() string {
	words := []string{"docker network create"}
	if b.internal {
		words = append(words, "--internal")
	}
	if b.ipv6 {
		words = append(words, "--ipv6")
	}
	for _, subnet := range b.subnets {
		words = append(words, "--subnet", subnet)
	}
	return strings.Join(append(words, escape.Argument(b.name)), " ")
}

// steps is the remedy of a warning.
func (b *externalBridge) steps() string {
	create := fmt.Sprintf("run '%s' on the project's machine", b.createCommand())
	if b.subnetInUse {
		create = fmt.Sprintf("free its subnet with 'docker compose down' or, once deployed, 'swarmctl stack rm %s', then %s", b.project, create)
	}
	declare := fmt.Sprintf("declare it as 'networks: {%s: {name: %s, external: true}}'", b.key, b.name)
	if b.key == defaultBridgeKey {
		declare = fmt.Sprintf("replace network_mode with 'networks: [local]', declared as 'networks: {local: {name: %s, external: true}}'", b.name)
	}
	return fmt.Sprintf("to keep a bridge, which only an admin can deploy, %s, and %s", create, declare)
}
