package encryptionnode

import (
	"encoding/hex"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"google.golang.org/protobuf/proto"

	"skep/api/skep"
)

// Release 0.13.0 was the first to store this file.
func TestStoredFormatOfTunnels(t *testing.T) {
	t.Parallel()
	const payload = "0a2c434167494341674943416749434167494341674943416749434167494341674943416749434167494345673d120831302e302e302e311a083130" +
		"2e302e312e31223f0a1a0a026b32120831302e302e302e321a0831302e302e312e322003108c0b18b525220f0a026b32120374776f1a04646f776e2a" +
		"0466756c6c32040a026b33"
	const privateKey = "CAgICAgICAgICAgICAgICAgICAgICAgICAgICAgICEg="
	want := &skep.SavedWireGuard{PrivateKey: privateKey, Addr: "10.0.0.1", DataPathAddr: "10.0.1.1", Plan: &skep.WireGuardPlan{
		Peers: []*skep.WireGuardPeer{{PublicKey: "k2", Addr: "10.0.0.2", DataPathAddr: "10.0.1.2", Stage: skep.WireGuardPeer_SEALED}},
		Mtu:   1420, DataPathPort: 4789, Refusal: "full",
		Awaited: []*skep.AwaitedPeer{{PublicKey: "k2", Name: "two", Obstacle: "down"}},
		Removed: []*skep.WireGuardPeer{{PublicKey: "k3"}},
	}}
	stored, err := hex.DecodeString(payload)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "firewall.wireguard"), stored, 0o600); err != nil {
		t.Fatal(err)
	}
	tunnel := Open(filepath.Join(dir, "firewall.nft"), true, slog.New(slog.DiscardHandler))
	if !proto.Equal(tunnel.saved, want) {
		t.Errorf("got %v, want %v", tunnel.saved, want)
	}
	if tunnel.key().String() != privateKey {
		t.Error("the machine has a new key, which its peers do not know")
	}
}
