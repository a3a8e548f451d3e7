package cli

import "skep/internal/sys/userfile"

// readInput reads a file, or standard input if path is empty or "-".
func (c *console) readInput(path string, limit int) ([]byte, error) {
	if path == "" || path == "-" {
		return userfile.ReadLimited(c.In, "standard input", limit)
	}
	return userfile.Read(path, limit)
}
