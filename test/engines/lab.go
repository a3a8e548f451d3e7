package engines

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"

	"github.com/google/go-containerregistry/pkg/registry"
)

// Lab is an isolated network that connects a set of engines to the test process, and their registry.
type Lab struct {
	number   int
	dir      string
	registry imageRegistry
}

// maxLabs is the number of networks in 10.78.0.0/16, which no test may use for a subnet of its own.
const maxLabs = 256

// NewLab returns a lab whose engines and registry keep their data under dir. No other open lab may have its number.
func NewLab(number int, dir string) *Lab {
	l := &Lab{number: number, dir: dir}
	l.registry = newRegistry(registry.NewDiskBlobHandler(l.blobs()))
	return l
}

func (l *Lab) blobs() string { return filepath.Join(l.dir, "blobs") }

func (l *Lab) bridge() string { return "skepbr" + strconv.Itoa(l.number) }

func (l *Lab) address(host int) string { return fmt.Sprintf("10.78.%d.%d", l.number, host) }

// Manager returns the test process's address on the network.
func (l *Lab) Manager() string { return l.address(1) }

// Open creates the network in the current network namespace.
func (l *Lab) Open() error {
	return errors.Join(
		os.Mkdir(l.blobs(), 0o755),
		run("ip", "link", "set", "lo", "up"),
		// By default a bridge takes the address of one of its ports, and changes it when that host is killed.
		run("ip", "link", "add", l.bridge(), "address", fmt.Sprintf("02:00:00:00:00:%02x", l.number), "type", "bridge"),
		run("ip", "addr", "add", l.Manager()+"/24", "dev", l.bridge()),
		run("ip", "link", "set", l.bridge(), "up"),
	)
}

// Close removes the network, and the layers in the registry.
func (l *Lab) Close() error {
	return errors.Join(run("ip", "link", "del", l.bridge()), os.RemoveAll(l.blobs()))
}
