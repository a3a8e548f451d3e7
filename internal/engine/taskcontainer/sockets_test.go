package taskcontainer

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"testing/fstest"
)

// table returns the content of /proc/net/tcp with some listeners, and a connection after them.
func table(listeners ...string) *fstest.MapFile {
	text := "sl local_address rem_address st\n"
	for _, listener := range listeners {
		address := netip.MustParseAddrPort(listener)
		text += "0: "
		for word := range slices.Chunk(address.Addr().AsSlice(), 4) {
			text += fmt.Sprintf("%08X", binary.NativeEndian.Uint32(word))
		}
		text += fmt.Sprintf(":%04X 00000000:0000 0A\n", address.Port())
	}
	return &fstest.MapFile{Data: []byte(text + "9: 00000000:0001 00000000:0002 01\n")}
}

func TestListening(t *testing.T) {
	t.Parallel()
	proc := fstest.MapFS{"tcp": table("127.0.0.11:40000", "127.0.0.1:80")}
	if got, err := listeningIn(proc); err != nil || !slices.Equal(got, []string{"127.0.0.1:80"}) {
		t.Errorf("without IPv6: got %v, %v", got, err)
	}
	proc["tcp6"] = table("[::1]:81", "[::ffff:10.0.0.2]:82")
	if got, err := listeningIn(proc); err != nil || !slices.Equal(got, []string{"127.0.0.1:80", "[::1]:81", "10.0.0.2:82"}) {
		t.Errorf("got %v, %v", got, err)
	}
	if got, err := listeningIn(fstest.MapFS{}); err == nil {
		t.Errorf("a process that has ended listens on %v", got)
	}
}
