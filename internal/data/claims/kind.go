package claims

import (
	"path"
	"slices"
	"strings"

	"skep/api"
	"skep/internal/data/imagevolume"
	"skep/internal/state"
)

// Kind says what a mount is. Claims, moves, backups and plans all decide by it.
type Kind int

const (
	// Volatile is a tmpfs, a disposable image volume, or a path under /run, /dev, /proc or /sys. It holds no lasting files,
	// unless it is a provisional volume that has been written to: see [Index.Mounts].
	Volatile Kind = iota
	// SystemPath is a path that belongs to its machine, such as /etc/localtime. It must exist, but is not data.
	SystemPath
	// Folder is any other bind mount, or a system path that the service lists for backups.
	Folder
	// LocalVolume is a named volume on the disk of its node.
	LocalVolume
	// OtherVolume is an anonymous volume, or one on other storage.
	OtherVolume
)

// KindOf returns the kind of a mount of svc. If svc is nil, no system path counts as listed for backups.
func KindOf(svc *api.Service, m *api.Mount) Kind {
	switch source := m.GetSource(); {
	case m.GetType() == api.Mount_TMPFS:
		return Volatile
	case IsLocalVolume(m):
		return LocalVolume
	case m.GetType() == api.Mount_VOLUME && imagevolume.IsDisposable(source):
		return Volatile
	case m.GetType() != api.Mount_BIND:
		return OtherVolume
	case isVolatile(source):
		return Volatile
	case belongsToSystem(source) && !Listed(svc, source):
		return SystemPath
	}
	return Folder
}

// IsData reports whether the files in such a mount belong to the service.
func (k Kind) IsData() bool { return k != Volatile && k != SystemPath }

// WritesData reports whether svc, which may be nil as in [KindOf], can change data through a mount.
func WritesData(svc *api.Service, m *api.Mount) bool {
	return !m.GetReadonly() && KindOf(svc, m).IsData()
}

// IsHostPath reports whether such a mount binds a lasting path of its node.
func (k Kind) IsHostPath() bool { return k == SystemPath || k == Folder }

// Bind returns a writable bind mount of a path.
func Bind(source string) *api.Mount { return &api.Mount{Type: api.Mount_BIND, Source: source} }

// Temporary reports whether a path is one in which no program expects its files to last.
func Temporary(dir string) bool {
	return isVolatile(dir) || slices.Contains([]string{"/tmp", "/var/tmp"}, path.Clean(dir))
}

// IsTemporaryFolder reports whether the source of a bind mount may be a folder that a reboot deletes, and that is then
// as good as a new one. The paths of removable disks and of login sessions belong to other programs.
func IsTemporaryFolder(source string) bool {
	source = path.Clean(source)
	if below, isLink := strings.CutPrefix(source, "/var/run/"); isLink {
		source = "/run/" + below
	}
	belongsToOthers := withinAny(source, "/run/media", "/run/user", "/tmp/.X11-unix") || path.Ext(source) == ".sock"
	return withinAny(path.Dir(source), "/tmp", "/run") && !belongsToOthers
}

func isVolatile(file string) bool {
	return withinAny(file, "/run", "/var/run", "/dev", "/proc", "/sys")
}

func belongsToSystem(source string) bool {
	source = path.Clean(source)
	if Temporary(source) || path.Ext(source) == ".sock" {
		return true
	}
	if withinAny(source, "/bin", "/boot", "/lib", "/sbin", "/usr/bin", "/usr/lib", "/tmp/.X11-unix") {
		return true
	}
	if withinAny(source, "/var/lib/docker/containers", "/var/lib/docker/image", "/var/lib/docker/overlay2", "/var/lib/docker/plugins") {
		return true
	}
	return slices.Contains([]string{
		"/", "/etc", "/etc/group", "/etc/hosts", "/etc/localtime", "/etc/machine-id", "/etc/passwd", "/etc/resolv.conf",
		"/etc/ssl/certs", "/etc/timezone", "/usr", "/usr/share/zoneinfo", "/var", "/var/log",
		"/var/lib/docker", "/var/lib/docker/volumes",
	}, source)
}

// Listed reports whether svc, which may be nil, lists the source of a bind mount for backups. Listing a parent folder
// counts too, unless the source is a system path.
func Listed(svc *api.Service, source string) bool {
	listed, _ := state.BackupPaths(svc.GetSpec().GetAnnotations().GetLabels())
	return slices.Contains(listed, path.Clean(source)) || withinAny(source, listed...) && !belongsToSystem(source)
}

func withinAny(file string, dirs ...string) bool {
	return slices.ContainsFunc(dirs, func(dir string) bool { return Within(file, dir) })
}
