package life

import (
	"archive/tar"
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"time"
)

// image holds rowdb.
const image = "localhost:1/rowdb:1"

// database is a stack with one replica of rowdb and one held volume.
type database struct {
	stack    string
	shutdown time.Duration
	// ports is the stack file's list. Nothing connects to a port, but a host port also keeps two tasks off one node.
	ports    string
	client   *client
	versions int
	// savedAt is when the last good backup began. No restore may lose a row that was acknowledged before.
	savedAt time.Time
	// verified is the time that 'backup ls' has given for the last backup that was restored as a check.
	verified time.Time
}

func newDatabases() []*database {
	return []*database{
		{stack: "slow", shutdown: 8 * time.Second, ports: "[]"},
		{stack: "quick", ports: "[{target: 7000, published: 7000, mode: host}]"},
	}
}

func (db *database) service() string { return db.stack + "_db" }

func (db *database) volume() string { return db.stack + "_data" }

// newVersion returns a version that was never deployed.
func (db *database) newVersion() string {
	db.versions++
	return "v" + strconv.Itoa(db.versions)
}

// release is what a deploy asks for.
type release struct {
	version string
	// broken means that the container cannot start. A busy engine could report a crash after the deploy has succeeded.
	broken bool
}

const stackFile = `services:
  db:
    image: %s
    entrypoint: [%s]
    environment: {CLIENT: %q, NODE: "{{.Node.Hostname}}", VERSION: %q, SHUTDOWN: %q}
    ports: %s
    volumes: ["data:/data"]
    stop_grace_period: 30s
    deploy:
      labels: {skep.site-check: "off"} # nothing listens on the port
      restart_policy: {delay: 1s}
      update_config: {monitor: 2s}
volumes:
  data:
`

// deployArguments writes a stack file to dir, and returns the arguments that deploy it. The revision's message is the version.
func (db *database) deployArguments(dir string, r release) ([]string, error) {
	program := "/rowdb"
	if r.broken {
		program = "/missing"
	}
	path := filepath.Join(dir, db.stack+"-"+r.version+".yml")
	content := fmt.Sprintf(stackFile, image, program, db.client.address(), r.version, db.shutdown, db.ports)
	args := []string{"stack", "deploy", db.stack, "--compose-file", path, "--message", r.version, "--resolve-image", "never"}
	return args, os.WriteFile(path, []byte(content), 0o600)
}

// buildLayer compiles rowdb in dir, and returns an image layer with it.
func buildLayer(ctx context.Context, dir string) ([]byte, error) {
	path := filepath.Join(dir, "rowdb")
	build := exec.CommandContext(ctx, "go", "build", "-ldflags=-s", "-o", path, "./cmd/rowdb")
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("build rowdb: %w\n%s", err, out)
	}
	program, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	var layer bytes.Buffer
	w := tar.NewWriter(&layer)
	if err := w.WriteHeader(&tar.Header{Name: "rowdb", Mode: 0o755, Size: int64(len(program))}); err != nil {
		return nil, err
	}
	if _, err := w.Write(program); err != nil {
		return nil, err
	}
	if err := w.Close(); err != nil {
		return nil, err
	}
	return layer.Bytes(), nil
}
