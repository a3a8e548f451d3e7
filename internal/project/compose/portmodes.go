package compose

import (
	"cmp"
	"maps"
	"strconv"

	"github.com/compose-spec/compose-go/v2/loader"
	"github.com/compose-spec/compose-go/v2/tree"
	spec "github.com/compose-spec/compose-go/v2/types"

	"skep/api/skep"
	"skep/internal/state"
)

// compose-go gives every port without a mode the mode ingress. This file tells those from the ports that name it.

const (
	ingressMode = "ingress"
	// namedIngress stands for a "mode: ingress" of the files while compose-go loads them.
	namedIngress = "named ingress"
)

// markNamedIngress uses the casts of compose-go, which it applies to each file before it merges them or fills in defaults.
func markNamedIngress(o *loader.Options) {
	casts := maps.Clone(o.Interpolate.TypeCastMapping)
	casts[tree.NewPath("services", tree.PathMatchAll, "ports", tree.PathMatchList, "mode")] = func(mode string) (any, error) {
		if mode == ingressMode {
			return namedIngress, nil
		}
		return mode, nil
	}
	o.Interpolate.TypeCastMapping = casts
}

// modeInFiles returns the mode that the files give a loaded port, or "".
func modeInFiles(loaded string) string {
	switch loaded {
	case namedIngress:
		return ingressMode
	case ingressMode:
		return ""
	}
	return loaded
}

// noteAddressFamily records whether Compose would open an entry of ports to IPv6. published is the first of its range.
func (s serviceTranslator) noteAddressFamily(p spec.ServicePortConfig, published string) {
	if reachOf(p.HostIP) != everyAddress || p.HostIP == "0.0.0.0" {
		return
	}
	if s.extras.wantsIPv6 == nil {
		s.extras.wantsIPv6 = map[string]bool{}
	}
	number, _ := strconv.ParseUint(published, 10, 16) // 0 if the engine chooses it
	s.extras.wantsIPv6[state.PortEntryText(uint32(number), p.Target, cmp.Or(p.Protocol, "tcp"))] = true
}

// portModes returns those of a skep.StackService.
func (s serviceBuilder) portModes() *skep.PortModes {
	if !s.options.Compose || len(s.Ports) == 0 {
		return nil
	}
	modes := &skep.PortModes{}
	for _, p := range s.Ports {
		if p.Mode != "" {
			continue
		}
		entry := state.PortEntryText(p.Published, p.Target, cmp.Or(p.Protocol, "tcp"))
		modes.Unset = append(modes.Unset, entry)
		if !s.extras.wantsIPv6[entry] {
			modes.Ipv4Only = append(modes.Ipv4Only, entry)
		}
	}
	return modes
}
