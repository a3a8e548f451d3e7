package mounts

import "slices"

// IsPlaceholder reports whether a file only keeps a folder in version control, or belongs to a file manager.
func IsPlaceholder(name string) bool {
	return slices.Contains([]string{
		".git", ".gitkeep", ".gitignore", ".hgkeep", ".keep", ".empty", ".placeholder", ".DS_Store", "Thumbs.db", "desktop.ini",
	}, name)
}
