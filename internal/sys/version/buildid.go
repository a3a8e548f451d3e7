package version

import (
	"debug/elf"
	"runtime/debug"
)

// BuildID returns an opaque string that identifies the running binary. Unlike [String], it also
// distinguishes builds with different dependencies, toolchains or uncommitted changes.
func BuildID() string {
	id := String()
	if info, ok := debug.ReadBuildInfo(); ok {
		id += info.String()
	}
	return id + linkerBuildID()
}

// linkerBuildID returns the content hash that the Go linker embeds, or "" if it is unavailable.
func linkerBuildID() string {
	// This path still refers to the running binary after a package upgrade has replaced the file.
	f, err := elf.Open("/proc/self/exe")
	if err != nil {
		return ""
	}
	defer func() { _ = f.Close() }()
	section := f.Section(".note.go.buildid")
	if section == nil {
		return ""
	}
	note, err := section.Data()
	if err != nil {
		return ""
	}
	return string(note)
}
