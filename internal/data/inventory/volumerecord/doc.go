// Package volumerecord reads and writes the file beside a volume's data, in which a node keeps the volume's ID and the
// leader's stamps. It never touches the volume's contents.
package volumerecord
