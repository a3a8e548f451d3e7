package node

import (
	"cmp"
	"fmt"
	"net"
	"strings"
)

// routeProbeAddr is reserved for documentation (RFC 5737). Connecting a UDP socket to
// it sends nothing and reveals the source address of the default route.
const routeProbeAddr = "192.0.2.1:9"

// advertiseAddr returns the address at which other nodes reach this one. It prefers the
// given address, then the listener's, then the source address of the default route.
// loopbackOnly is true if it had to fall back to loopback.
func advertiseAddr(given string, listener net.Addr) (addr string, loopbackOnly bool, err error) {
	_, port, err := net.SplitHostPort(listener.String())
	if err != nil {
		return "", false, fmt.Errorf("listening address %s: %w", listener, err)
	}
	if given != "" {
		host, givenPort := splitOptionalPort(given)
		return net.JoinHostPort(host, cmp.Or(givenPort, port)), false, nil
	}
	if host, _, err := net.SplitHostPort(listener.String()); err == nil {
		if ip := net.ParseIP(host); ip != nil && !ip.IsUnspecified() {
			return net.JoinHostPort(host, port), false, nil
		}
	}
	if ip := defaultSource(); ip != nil {
		return net.JoinHostPort(ip.String(), port), ip.IsLoopback(), nil
	}
	return net.JoinHostPort("127.0.0.1", port), true, nil
}

// splitOptionalPort splits an address whose port is optional.
func splitOptionalPort(given string) (host, port string) {
	if host, port, err := net.SplitHostPort(given); err == nil {
		return host, port
	}
	return strings.Trim(given, "[]"), ""
}

// checkAdvertised rejects an address that other machines cannot connect to.
func checkAdvertised(given string) error {
	if given == "" {
		return nil
	}
	host, port := splitOptionalPort(given)
	switch ip := net.ParseIP(host); {
	case host == "":
		return fmt.Errorf("--advertise-remote-api %s has no host: give an address or a name of this machine", given)
	case ip != nil && ip.IsUnspecified():
		return fmt.Errorf("--advertise-remote-api %s is a wildcard address: give an address or a name of this machine", given)
	case ip == nil && strings.ContainsAny(host, " :/"):
		return fmt.Errorf("--advertise-remote-api %q is not an address: use HOST or HOST:PORT", given)
	case port == "0":
		return fmt.Errorf("--advertise-remote-api %s: invalid port 0; omit the port to advertise the listening port", given)
	}
	return nil
}

// defaultSource returns the source address of the default route, or nil.
func defaultSource() net.IP {
	conn, err := net.Dial("udp", routeProbeAddr)
	if err != nil {
		return nil
	}
	defer conn.Close()
	if addr, ok := conn.LocalAddr().(*net.UDPAddr); ok {
		return addr.IP
	}
	return nil
}
