package netchecknode

import (
	"encoding/binary"
	"net/netip"

	"skep/api/skep"
	"skep/internal/network/gossipwire"
)

const (
	protocolUDP, protocolESP = 17, 50

	ipv4Header, ipv6Header, udpHeader, vxlanHeader = 20, 40, 8, 8
	// vxlanHasID is the only flag of a VXLAN header. The ID is 0, which no network has.
	vxlanHasID = 0x08
	// firstEphemeralPort starts the range from which Linux takes the source ports of VXLAN.
	firstEphemeralPort, ephemeralPorts = 32768, 28000

	// These are the offsets of a probe's marker. In an ESP packet, it takes the place of the SPI and the sequence number.
	espMarker    = 0
	vxlanMarker  = udpHeader + vxlanHeader
	gossipMarker = udpHeader + gossipwire.NonceOffset + gossipwire.NonceMarker

	// smallest is the least that follows the IP header. It leaves room for the headers that a router expects.
	smallest = 64
)

// markerOffsets returns where a marker can be in the packets of a protocol, counted from the end of the IP header.
func markerOffsets(protocol int) []int {
	if protocol == protocolESP {
		return []int{espMarker}
	}
	return []int{vxlanMarker, gossipMarker}
}

// probeID returns the ID in a packet of a round, and false for any other packet.
func probeID(protocol int, round uint32, packet []byte) (uint32, bool) {
	for _, at := range markerOffsets(protocol) {
		if len(packet) >= at+gossipwire.MarkerSize && binary.BigEndian.Uint32(packet[at:]) == round {
			return binary.BigEndian.Uint32(packet[at+4:]), true
		}
	}
	return 0, false
}

func protocolOf(p *skep.Probe) int {
	if p.GetChannel() == skep.Channel_CHANNEL_ESP {
		return protocolESP
	}
	return protocolUDP
}

// packetOf returns what follows the IP header of a probe. The UDP checksum is left out, as IPv4 allows.
// For IPv6, the kernel adds it.
func packetOf(round uint32, p *skep.Probe, to netip.Addr) []byte {
	if p.GetChannel() == skep.Channel_CHANNEL_GOSSIP_UDP {
		packet := append(make([]byte, udpHeader), p.GetSealed()...)
		putUDPHeader(packet, p.GetPort(), p.GetPort())
		return packet
	}
	header := ipv6Header
	if to.Is4() {
		header = ipv4Header
	}
	packet := make([]byte, max(int(p.GetSize())-header, smallest))
	if p.GetChannel() == skep.Channel_CHANNEL_ESP {
		gossipwire.PutMarker(packet[espMarker:], round, p.GetId())
		return packet
	}
	putUDPHeader(packet, firstEphemeralPort+round%ephemeralPorts, p.GetPort())
	packet[udpHeader] = vxlanHasID
	gossipwire.PutMarker(packet[vxlanMarker:], round, p.GetId())
	return packet
}

func putUDPHeader(packet []byte, from, to uint32) {
	binary.BigEndian.PutUint16(packet, uint16(from))
	binary.BigEndian.PutUint16(packet[2:], uint16(to))
	binary.BigEndian.PutUint16(packet[4:], uint16(len(packet)))
}
