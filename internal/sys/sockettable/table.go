package sockettable

import (
	"bufio"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"io/fs"
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// tcpListen is the state of a listening TCP socket.
const tcpListen = "0A"

// Listeners calls visit with the address of each socket in a table that accepts traffic, until visit fails. net is the
// content of /proc/PID/net, and table is tcp, tcp6, udp or udp6.
func Listeners(net fs.FS, table string, visit func(netip.AddrPort) error) error {
	file, err := net.Open(table)
	if err != nil {
		return err
	}
	defer func() { _ = file.Close() }()
	lines := bufio.NewScanner(file)
	lines.Scan() // the titles
	for lines.Scan() {
		fields := strings.Fields(lines.Text())
		if len(fields) < 4 {
			break
		}
		isConnection := strings.HasPrefix(table, "tcp") && fields[3] != tcpListen
		if isConnection {
			break
		}
		address, err := parseSocket(fields[1])
		if err != nil {
			return err
		}
		if err := visit(address); err != nil {
			return err
		}
	}
	return lines.Err()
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
