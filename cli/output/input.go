package output

import "skep/internal/sys/userfile"

// ReadInput reads a file, or standard input if path is empty or "-".
func (c *Console) ReadInput(path string, limit int) ([]byte, error) {
	if path == "" || path == "-" {
		return userfile.ReadLimited(c.In, "standard input", limit)
	}
	return userfile.Read(path, limit)
}
