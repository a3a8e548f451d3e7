package exec

import "golang.org/x/sys/unix"

// MemoryDir returns a writable tmpfs directory for task secrets, or "" if there is none. The
// directory may be world-writable.
func MemoryDir() string { return FirstTmpfs("/dev/shm", "/run") }

// FirstTmpfs returns the first of dirs that is writable and on a tmpfs, or "".
func FirstTmpfs(dirs ...string) string {
	for _, dir := range dirs {
		var fs unix.Statfs_t
		if unix.Statfs(dir, &fs) == nil && fs.Type == unix.TMPFS_MAGIC && unix.Access(dir, unix.W_OK|unix.X_OK) == nil {
			return dir
		}
	}
	return ""
}
