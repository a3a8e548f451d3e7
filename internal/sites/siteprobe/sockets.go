package siteprobe

import (
	"bufio"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

const (
	// tcpListen is the state of a listening socket in /proc/net/tcp.
	tcpListen  = "0A"
	maxSockets = 2000
	// dockerResolver is where an engine serves DNS in each container.
	dockerResolver = "127.0.0.11"
)

// Listening returns the addresses of the listening TCP sockets in a process's network namespace. net is the
// content of /proc/PID/net.
func Listening(net fs.FS) ([]string, error) {
	v4, err := listeners(net, "tcp")
	if err != nil {
		return nil, err
	}
	v6, err := listeners(net, "tcp6")
	if err != nil && !errors.Is(err, fs.ErrNotExist) { // IPv6 may be disabled
		return nil, err
	}
	return append(v4, v6...), nil
}

func listeners(net fs.FS, table string) ([]string, error) {
	file, err := net.Open(table)
	if err != nil {
		return nil, err
	}
	defer func() { _ = file.Close() }()
	var found []string
	lines := bufio.NewScanner(file)
	lines.Scan() // the titles
	for lines.Scan() {
		fields := strings.Fields(lines.Text())
		if len(fields) < 4 || fields[3] != tcpListen { // the listeners come first
			break
		}
		address, err := parseSocket(fields[1])
		if err != nil {
			return nil, err
		}
		if address.Addr().String() != dockerResolver {
			found = append(found, address.String())
		}
		if len(found) > maxSockets {
			return nil, fmt.Errorf("there are more than %d listening sockets", maxSockets)
		}
	}
	return found, lines.Err()
}

// parseSocket reads an address such as 0100007F:1F90, which the kernel prints as 32-bit words in its own byte order.
func parseSocket(text string) (netip.AddrPort, error) {
	words, portText, _ := strings.Cut(text, ":")
	raw, err := hex.DecodeString(words)
	port, portErr := strconv.ParseUint(portText, 16, 16)
	if err != nil || portErr != nil || len(raw) != 4 && len(raw) != 16 {
		return netip.AddrPort{}, fmt.Errorf("cannot read the socket address %q", text)
	}
	for word := range slices.Chunk(raw, 4) {
		binary.NativeEndian.PutUint32(word, binary.BigEndian.Uint32(word))
	}
	address, _ := netip.AddrFromSlice(raw)
	return netip.AddrPortFrom(address.Unmap(), uint16(port)), nil
}
