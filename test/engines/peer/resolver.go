package main

import "net"

// relayDNS answers like a recursive resolver. Go takes an empty answer without that flag for a fault of the server.
func relayDNS(address, server string) error {
	clients, err := net.ListenPacket("udp", address)
	if err != nil {
		return err
	}
	upstream, err := net.Dial("udp", server)
	if err != nil {
		return err
	}
	const flagsOffset, recursionAvailable = 3, 0x80
	message := make([]byte, 4096)
	for {
		n, client, err := clients.ReadFrom(message)
		if err != nil {
			return err
		}
		if _, err := upstream.Write(message[:n]); err != nil {
			return err
		}
		if n, err = upstream.Read(message); err != nil {
			return err
		}
		message[flagsOffset] |= recursionAvailable
		if _, err := clients.WriteTo(message[:n], client); err != nil {
			return err
		}
	}
}
