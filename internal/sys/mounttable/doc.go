// Package mounttable parses the kernel's table of mounts, and finds the file system that holds a path.
package mounttable
