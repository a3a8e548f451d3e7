package node

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"
	"strings"

	"skep/internal/sys/cleantext"
)

// defaultJoinPort is the port that managers listen on by default.
const defaultJoinPort = "4242"

// normalizeAddrs trims the configured addresses, adds the default port to JoinAddr and resolves
// an interface name in DataPathAddr.
func (c *Config) normalizeAddrs() (err error) {
	// A blank JoinAddr is an error. Trimming it to nothing would initialize a new swarm.
	if c.JoinAddr != "" {
		if c.JoinAddr, err = parseJoinAddr(c.JoinAddr); err != nil {
			return err
		}
	}
	for _, addr := range []*string{&c.Listen, &c.Advertise, &c.ListenMetrics, &c.ListenDebug} {
		*addr = cleantext.Normalize(*addr)
	}
	if c.DataPathAddr != "" {
		c.DataPathAddr, err = parseDataPathAddr(c.DataPathAddr)
	}
	return err
}

func parseDataPathAddr(given string) (string, error) {
	host, err := resolveInterface(cleantext.Normalize(given))
	if err != nil {
		return "", fmt.Errorf("--data-path-addr: %w", err)
	}
	ip, err := netip.ParseAddr(host)
	if err != nil || !ip.IsGlobalUnicast() {
		return "", fmt.Errorf("--data-path-addr %q: give an interface or an IP address that other machines can reach, "+
			"without a port", given)
	}
	return ip.Unmap().String(), nil
}

func parseJoinAddr(given string) (string, error) {
	host, port := splitOptionalPort(cleantext.Normalize(given))
	port = cmp.Or(port, defaultJoinPort)
	_, ipErr := netip.ParseAddr(host)
	number, portErr := net.LookupPort("tcp", port)
	blank := host == "" && !strings.Contains(given, ":") // ":4242" means this machine
	if blank || ipErr != nil && strings.ContainsAny(host, " \t\n:/,") || portErr != nil || number == 0 {
		return "", fmt.Errorf("--join-addr %q is not an address: use HOST or HOST:PORT, such as 192.0.2.10:4242", given)
	}
	return net.JoinHostPort(host, port), nil
}

// resolveInterface replaces an interface name in "HOST[:PORT]" with its address. As in Docker,
// an interface takes precedence over a host of the same name.
func resolveInterface(given string) (string, error) {
	host, port := splitOptionalPort(given)
	iface, _ := net.InterfaceByName(host)
	if iface == nil {
		return given, nil
	}
	addrs, err := iface.Addrs()
	if err == nil {
		host, err = onlyAddress(addrs)
	}
	if err != nil {
		return "", fmt.Errorf("interface %s: %w", iface.Name, err)
	}
	if port == "" {
		return host, nil
	}
	return net.JoinHostPort(host, port), nil
}

// onlyAddress returns an interface's single IPv4 address or, if it has none, its single IPv6
// address. Link-local addresses do not count.
func onlyAddress(addrs []net.Addr) (string, error) {
	var usable, v6 []string
	for _, addr := range addrs {
		switch subnet, ok := addr.(*net.IPNet); {
		case !ok || subnet.IP.IsLinkLocalUnicast():
		case subnet.IP.To4() != nil:
			usable = append(usable, subnet.IP.String())
		default:
			v6 = append(v6, subnet.IP.String())
		}
	}
	if len(usable) == 0 {
		usable = v6
	}
	if len(usable) != 1 {
		return "", fmt.Errorf("found %d usable addresses %v instead of one: give an IP address", len(usable), usable)
	}
	return usable[0], nil
}
