package volumedefs

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/model"
	"skep/store"
	"skep/store/collection"
)

// Defines reports whether m gives a named volume a driver or driver options.
func Defines(m *api.Mount) bool {
	driver := m.GetVolumeOptions().GetDriverConfig()
	return Named(m) && model.IsDefinedVolume(driver.GetName(), driver.GetOptions())
}

// Digest identifies a volume's driver and options. It is empty if the same text could mean another
// device in another service.
func Digest(driver *api.Driver) string {
	text := fmt.Appendf(nil, "%q", cmp.Or(driver.GetName(), model.LocalVolumeDriver))
	for _, key := range slices.Sorted(maps.Keys(driver.GetOptions())) {
		value := driver.GetOptions()[key]
		if strings.Contains(value, "{{") {
			return ""
		}
		text = fmt.Appendf(text, " %q %q", key, value)
	}
	return fmt.Sprintf("%x", sha256.Sum256(text))
}

// Definitions is a list of defined volumes.
type Definitions []*skep.VolumeDefinition

// In returns the definitions in the specs of services. A spec may be nil.
func In(s *store.Snapshot, specs ...*api.ServiceSpec) Definitions {
	var found Definitions
	for _, spec := range specs {
		for _, m := range spec.GetTask().GetContainer().GetMounts() {
			if !Defines(m) {
				continue
			}
			for _, name := range Names(s, spec, m) {
				found = append(found, &skep.VolumeDefinition{Name: name, Digest: Digest(m.GetVolumeOptions().GetDriverConfig())})
			}
		}
	}
	return found
}

// Recorded returns the definitions that [Loop] has stored.
func Recorded(s *store.Snapshot) Definitions { return collection.VolumeDefinitions().All(s) }

// Known returns the recorded definitions, and those of all services, which may not be recorded yet.
func Known(s *store.Snapshot) Definitions {
	found := Recorded(s)
	for service := range s.Services.All() {
		found = append(found, In(s, service.GetSpec(), service.GetPreviousSpec())...)
	}
	return found
}

// Cover reports whether one of the names may be that of a defined volume.
func (all Definitions) Cover(names []string) bool {
	return slices.ContainsFunc(all, func(d *skep.VolumeDefinition) bool {
		return AnyOverlap(names, d.GetName())
	})
}

// Repeated reports whether m, whose volume has the given names, defines it exactly as the list does.
func (all Definitions) Repeated(m *api.Mount, names []string) bool {
	sum := Digest(m.GetVolumeOptions().GetDriverConfig())
	return sum != "" && slices.ContainsFunc(all, func(d *skep.VolumeDefinition) bool {
		return d.GetDigest() == sum && AnyOverlap(names, d.GetName())
	})
}
