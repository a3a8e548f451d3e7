package firewallnode

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"os/exec"

	"skep/internal/network/nftables"
)

// lastListing keeps the output of a program that lists rules, so that it runs again only after the rules have changed.
// The zero value is ready for use.
type lastListing struct {
	text       string
	generation uint32
	valid      bool
}

// get calls list, unless the generation of the rules is known to be that of the last call.
func (l *lastListing) get(generation func() (uint32, error), list func() (string, error)) (string, error) {
	current, unknown := generation() // first, so that a change during the listing outdates it
	if unknown == nil && l.valid && current == l.generation {
		return l.text, nil
	}
	text, err := list()
	*l = lastListing{text: text, generation: current, valid: unknown == nil && err == nil}
	return text, err
}

// ofIptables returns the output of iptables-save. args must be the same at each call.
func (l *lastListing) ofIptables(ctx context.Context, args ...string) (string, error) {
	return l.get(iptablesGeneration, func() (string, error) {
		out, err := exec.CommandContext(ctx, "iptables-save", args...).Output()
		return string(out), err
	})
}

// iptablesGeneration fails on a machine that has tables of iptables-legacy, whose changes the kernel does not count.
func iptablesGeneration() (uint32, error) {
	legacyTables, err := os.ReadFile("/proc/thread-self/net/ip_tables_names")
	if err != nil && !errors.Is(err, fs.ErrNotExist) { // it is missing without that module
		return 0, err
	}
	if len(legacyTables) > 0 {
		return 0, errors.ErrUnsupported
	}
	return nftables.Generation()
}
