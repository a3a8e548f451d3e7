package exec

import "golang.org/x/sys/unix"

// MemoryDir returns a writable tmpfs directory for task secrets, or "" if there is none. The
// directory may be world-writable.
func MemoryDir() string {
	for _, dir := range []string{"/dev/shm", "/run"} {
		var fs unix.Statfs_t
		if unix.Statfs(dir, &fs) == nil && fs.Type == unix.TMPFS_MAGIC && unix.Access(dir, unix.W_OK|unix.X_OK) == nil {
			return dir
		}
	}
	return ""
}
