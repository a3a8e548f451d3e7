package imagevolume

import (
	"crypto/sha256"
	"fmt"
	"path"
	"regexp"
	"strings"

	"skep/api"
	"skep/model"
)

// SlotTemplate gives each replica its own volume.
const SlotTemplate = "{{.Task.Slot}}"

// maxKey leaves room for a service's name in that of a volume, which must be a valid name of a directory.
const maxKey = 120

var notInKey = regexp.MustCompile(`[^a-zA-Z0-9_/-]+`)

// Key turns a clean absolute path into a part of a name that no other path has.
func Key(target string) string {
	plain := fmt.Sprintf("%.*s", maxKey, notInKey.ReplaceAllString(target, "-"))
	key := strings.ReplaceAll(strings.TrimPrefix(plain, "/"), "/", ".")
	if plain != target {
		key += fmt.Sprintf("-%.4x", sha256.Sum256([]byte(target)))
	}
	return key
}

// Source returns the name of the image volume for a path of a service, as a template. The first replica of shop_db
// gets shop_db.1.var.lib.mysql for /var/lib/mysql.
func Source(service, target string) string {
	return service + "." + SlotTemplate + "." + Key(path.Clean(target))
}

// Mount returns the mount of the image volume for a path of a stack's service.
func Mount(spec *api.ServiceSpec, target string) *api.Mount {
	labels := map[string]string{model.StackLabel: spec.GetAnnotations().GetLabels()[model.StackLabel]}
	return &api.Mount{
		Type: api.Mount_VOLUME, Source: Source(spec.GetAnnotations().GetName(), target), Target: target,
		VolumeOptions: &api.Mount_VolumeOptions{Labels: labels},
	}
}

// Is reports whether m is an image volume of a service.
func Is(service string, m *api.Mount) bool {
	return m.GetType() == api.Mount_VOLUME && m.GetSource() == Source(service, m.GetTarget())
}
