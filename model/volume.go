package model

import (
	"google.golang.org/protobuf/proto"

	"skep/api"
)

// CheckVolume checks the spec of a new volume. Its errors have kind Invalid.
// Whether its secrets exist is checked in the transaction that stores it.
func CheckVolume(spec *api.VolumeSpec) error {
	if spec == nil {
		return Errorf(Invalid, "volume spec is required")
	}
	if spec.GetAnnotations().GetName() == "" {
		return Errorf(Invalid, "volume has no name: set annotations.name")
	}
	if err := CheckWellFormed("volume", spec); err != nil {
		return err
	}
	switch {
	case spec.GetDriver().GetName() == "":
		return Errorf(Invalid, "volume.driver has no name: specify a CSI plugin")
	case spec.GetAccessMode() == nil:
		return Errorf(Invalid, "volume.access_mode is empty: set scope and sharing")
	case spec.GetAccessMode().GetAccessType() == nil:
		return Errorf(Invalid, "volume.access_mode has no access type: set block or mount")
	}
	for i, s := range spec.GetSecrets() {
		if s.GetKey() == "" || s.GetSecret() == "" {
			return Errorf(Invalid, "volume.secrets.%d is incomplete: a key and a secret ID are required", i)
		}
	}
	return checkCapacity(spec.GetCapacityRange())
}

func checkCapacity(c *api.CapacityRange) error {
	required, limit := c.GetRequiredBytes(), c.GetLimitBytes()
	if required < 0 || limit < 0 {
		return Errorf(Invalid, "volume.capacity_range is %d to %d bytes: sizes must not be negative", required, limit)
	}
	if limit != 0 && required > limit {
		return Errorf(Invalid, "volume.capacity_range requires %d bytes, which exceeds its limit of %d",
			required, limit)
	}
	return nil
}

// CheckVolumeUpdate checks that an update of a volume changes labels and
// availability only.
func CheckVolumeUpdate(old, spec *api.VolumeSpec) error {
	if spec == nil {
		return Errorf(Invalid, "volume spec is required")
	}
	if err := CheckWellFormed("volume", spec); err != nil {
		return err
	}
	var field string
	switch {
	case old.GetAnnotations().GetName() != spec.GetAnnotations().GetName():
		field = "annotations.name"
	case old.GetGroup() != spec.GetGroup():
		field = "group"
	case !proto.Equal(old.GetAccessibilityRequirements(), spec.GetAccessibilityRequirements()):
		field = "AccessibilityRequirements"
	case !proto.Equal(old.GetDriver(), spec.GetDriver()):
		field = "driver"
	case !proto.Equal(old.GetAccessMode(), spec.GetAccessMode()):
		field = "access_mode"
	case !proto.Equal(&api.VolumeSpec{Secrets: old.GetSecrets()}, &api.VolumeSpec{Secrets: spec.GetSecrets()}):
		field = "secrets"
	case !proto.Equal(old.GetCapacityRange(), spec.GetCapacityRange()):
		field = "capacity_range"
	default:
		return nil
	}
	return Errorf(Invalid,
		"volume.%s cannot change: only labels and availability may be updated; create another volume", field)
}
