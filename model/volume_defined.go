package model

import "cmp"

// LocalVolumeDriver is the driver of a volume that names none.
const LocalVolumeDriver = "local"

// IsDefinedVolume reports whether a volume with this driver and these options can be more than a directory
// that the engine has created.
func IsDefinedVolume(driver string, options map[string]string) bool {
	return cmp.Or(driver, LocalVolumeDriver) != LocalVolumeDriver || len(options) > 0
}
