package encryptionnode

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"
	"google.golang.org/protobuf/proto"

	"skep/api/skep"
	"skep/internal/state"
	"skep/internal/sys/vfs"
)

// retiredSuffix names the file with which the package's removal has swarmd give up its tunnels, so that the peers accept
// the engine without them. swarmd deletes the saved file once the leader knows.
const retiredSuffix = ".retired"

func fileBeside(firewallFile string) string {
	return strings.TrimSuffix(firewallFile, ".nft") + ".wireguard"
}

// deviceFor returns the name of the device. The control socket of wireguard-go is named after it, so swarmds that share
// /run, in different network namespaces, need different names.
func deviceFor(firewallFile string) string {
	path, _ := filepath.Abs(firewallFile) // without a working directory, there is no file either
	if path == state.PackagedFirewallFile {
		return "skep0"
	}
	return fmt.Sprintf("skep%.4x", sha256.Sum256([]byte(path)))
}

// readFile treats an unreadable file like none. The machine then gets a new key, and the leader its stages from its peers.
func readFile(name string) *skep.SavedWireGuard {
	saved := &skep.SavedWireGuard{}
	data, err := os.ReadFile(name)
	if err != nil || proto.Unmarshal(data, saved) != nil {
		return &skep.SavedWireGuard{}
	}
	return saved
}

// key returns the private key, which it creates if there is none.
func (t *Tunnel) key() wgtypes.Key {
	key, err := wgtypes.ParseKey(t.saved.GetPrivateKey())
	if err != nil {
		key, _ = wgtypes.GeneratePrivateKey() // the system's random numbers never fail
		t.saved.PrivateKey = key.String()
	}
	return key
}

func (t *Tunnel) save() error {
	if proto.Equal(t.saved, t.onDisk) {
		return nil
	}
	if err := writeFile(t.file, t.saved); err != nil {
		return fmt.Errorf("save the tunnels for the next boot: %w", err)
	}
	t.onDisk = proto.CloneOf(t.saved)
	return nil
}

func writeFile(name string, saved *skep.SavedWireGuard) error {
	data, err := proto.Marshal(saved)
	if err != nil {
		return err
	}
	if len(data) == 0 {
		return removeFile(name)
	}
	if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
		return err
	}
	return vfs.ReplaceFile(vfs.OS(), name, data)
}

func removeFile(name string) error {
	if err := os.Remove(name); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

func exists(name string) bool {
	_, err := os.Stat(name)
	return err == nil
}
