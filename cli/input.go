package cli

import "skep/internal/text/userfile"

// readInput reads a file, or standard input if path is empty or "-".
func (a *app) readInput(path string, limit int) ([]byte, error) {
	if path == "" || path == "-" {
		return userfile.ReadLimited(a.In, "standard input", limit)
	}
	return userfile.Read(path, limit)
}
