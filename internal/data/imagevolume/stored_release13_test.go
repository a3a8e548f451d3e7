package imagevolume

import (
	"testing"

	"skep/api"
)

// Release 0.13.0 was the first to store what the tests in this file read.

func TestStoredFormatOfNames(t *testing.T) {
	t.Parallel()
	name := &api.Annotations{Name: "shop_web"}
	replicated := &api.ServiceSpec{Annotations: name}
	global := &api.ServiceSpec{Annotations: name, Mode: &api.ServiceSpec_Global{Global: &api.GlobalService{}}}
	type meaning struct {
		hasData, perNode, temporary bool
		fingerprint                 string
	}
	for stored, c := range map[string]struct {
		mount *api.Mount
		want  meaning
	}{
		"shop_web.var.lib..node":                          {Mount(global, "/var/lib"), meaning{hasData: true, perNode: true}},
		"shop_web.{{.Task.Slot}}.tmp..tmp":                {TemporaryMount(replicated, "/tmp"), meaning{temporary: true}},
		"shop_web.{{.Task.Slot}}.app..build-0123456789ab": {BuiltMount(replicated, "/app", "0123456789ab"), meaning{fingerprint: "0123456789ab"}},
		"shop_web.{{.Task.Slot}}.var.lib..20261231235959": {Renewed(Mount(replicated, "/var/lib"), "20261231235959"), meaning{hasData: true}},
		"shop_web.tmp..tmp..20261231235959":               {Renewed(TemporaryMount(global, "/tmp"), "20261231235959"), meaning{temporary: true}},
	} {
		if c.mount.Source != stored {
			t.Errorf("a deploy would replace volume %s with %s", stored, c.mount.Source)
		}
		m := &api.Mount{Type: api.Mount_VOLUME, Source: stored, Target: c.mount.Target}
		got := meaning{hasData: HasData("shop_web", m), perNode: IsPerNode(stored), temporary: IsTemporary(stored), fingerprint: Fingerprint(stored)}
		if !Is("shop_web", m) || got != c.want {
			t.Errorf("%s: got %+v, want %+v; it is an image volume: %t", stored, got, c.want, Is("shop_web", m))
		}
	}
}

func TestStoredFormatOfCarriedMounts(t *testing.T) {
	t.Parallel()
	if !IsCarried(&api.Mount{VolumeOptions: &api.Mount_VolumeOptions{Labels: map[string]string{"skep.carried": "true"}}}) {
		t.Error("the label is not recognized")
	}
}
