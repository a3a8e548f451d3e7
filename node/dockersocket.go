package node

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"syscall"

	"skep/rpc/unixsocket"
)

// dockerSocket is the listener of the Docker Engine API.
type dockerSocket struct {
	net.Listener
	path string // absolute
	id   string // changes when the socket file is recreated
	// extra is an inherited listener at another path, or nil. It is served too, because its
	// clients would otherwise wait forever.
	extra net.Listener
}

// listenDockerAPI creates the configured Docker API socket or adopts the inherited one.
func listenDockerAPI(cfg Config) (*dockerSocket, error) {
	path, err := filepath.Abs(cfg.DockerAPI)
	if err != nil {
		return nil, err
	}
	gid, err := lookUpGroup(cfg.DockerAPIGroup)
	if err != nil {
		return nil, err
	}
	s := &dockerSocket{Listener: cfg.DockerAPIListener, path: path}
	if s.Listener == nil || !samePath(s.Addr().String(), path) {
		s.extra = s.Listener
		// Members of the socket's group must be able to enter its directory.
		if s.Listener, err = unixsocket.Listen(cfg.DockerAPI, 0o755, "--listen-docker-api"); err != nil {
			return nil, err
		}
	}
	if gid >= 0 {
		if err := os.Chown(path, -1, gid); err != nil {
			return nil, errors.Join(fmt.Errorf("--docker-api-group: %w", err), s.Close())
		}
	} else if err := inheritGroup(path, cfg.Engine); err != nil {
		cfg.Log.Warn("failed to give the Docker API socket the group of the engine's socket; set --docker-api-group", slog.Any("error", err))
	}
	info, err := os.Stat(path)
	if err != nil {
		return nil, errors.Join(err, s.Close())
	}
	// Inode numbers are reused, so the creation time is part of the ID.
	s.id = fmt.Sprintf("%d-%d", info.Sys().(*syscall.Stat_t).Ino, info.ModTime().UnixNano())
	return s, nil
}

// inheritGroup gives the socket at path the group that may use the engine's socket, so
// that users and non-root tasks in the docker group keep their access. That group is
// already root on this machine. A group chosen in the socket unit is kept.
func inheritGroup(path, engine string) error {
	if engine == "" {
		return nil
	}
	own, ownErr := os.Stat(path)
	source, sourceErr := os.Stat(engine)
	if err := errors.Join(ownErr, sourceErr); err != nil {
		return err
	}
	const groupWrite = 0o020
	if groupOf(own) != os.Getegid() || source.Mode()&groupWrite == 0 {
		return nil
	}
	return os.Chown(path, -1, groupOf(source))
}

func groupOf(info os.FileInfo) int { return int(info.Sys().(*syscall.Stat_t).Gid) }

// lookUpGroup resolves a group name or number. It returns -1 for "".
func lookUpGroup(name string) (int, error) {
	if name == "" {
		return -1, nil
	}
	if gid, err := strconv.ParseUint(name, 10, 31); err == nil {
		return int(gid), nil
	}
	group, err := user.LookupGroup(name)
	if err != nil {
		return 0, fmt.Errorf("--docker-api-group: %w; create the group, or give a numeric ID", err)
	}
	return strconv.Atoi(group.Gid)
}

// samePath reports whether a and b name the same file, which need not exist yet.
func samePath(a, b string) bool {
	same := func(a, b string) bool {
		x, errA := os.Stat(a)
		y, errB := os.Stat(b)
		return filepath.Clean(a) == filepath.Clean(b) || errA == nil && errB == nil && os.SameFile(x, y)
	}
	return same(a, b) || filepath.Base(a) == filepath.Base(b) && same(filepath.Dir(a), filepath.Dir(b))
}
