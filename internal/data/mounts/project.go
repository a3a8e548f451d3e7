package mounts

import "slices"

// Project is what the files and the command line declare.
type Project struct {
	Services []Service
	Paths    []*Path
	// AcceptedLosses can name volumes that the user gives up.
	AcceptedLosses []string
}

// Service is a service in the files.
type Service struct {
	Name string
	// Node is the ID of the node that the user's own constraints name, or "".
	Node   string
	Global bool
	// Volumes names its local volumes, and HostPaths the absolute paths that it mounts.
	Volumes, HostPaths []string
}

// Path is a relative path that services mount.
type Path struct {
	// Name is that of a [skep.ProjectPath]. Relative is the same, but also relative to the project for a path below ~.
	Name, Relative string
	// Absolute is the path on this machine.
	Absolute string
	// PlainVolume and CoveredVolume are the names that its volume would have, without and with sent files over it.
	PlainVolume, CoveredVolume string
	Uses                       []Use
	// Requested is set if the user has asked to send its files.
	Requested bool
	// Place is set by [Record.Locate].
	Place
}

// Use is one mount of a path.
type Use struct {
	Service, Target string
	ReadOnly        bool
	// SmallFile is set for a read-only mount of a file in the project's folder that fits in a config.
	SmallFile bool
}

// Writable reports whether any service may write to p.
func (p *Path) Writable() bool {
	return slices.ContainsFunc(p.Uses, func(u Use) bool { return !u.ReadOnly })
}

func (p *Path) usedBy(service string) bool {
	return slices.ContainsFunc(p.Uses, func(u Use) bool { return u.Service == service })
}
