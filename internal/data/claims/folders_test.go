package claims_test

import (
	"strings"
	"testing"

	"skep/api"
	"skep/internal/data/claims"
	"skep/store"
)

func TestFoldersThatNeedTheirDisk(t *testing.T) {
	t.Parallel()
	with := func(source string, p api.Mount_BindOptions_Propagation) *api.Mount {
		return &api.Mount{Type: api.Mount_BIND, Source: source, BindOptions: &api.Mount_BindOptions{Propagation: p}}
	}
	volume := func(options map[string]string) *api.Mount {
		driver := &api.Driver{Name: "local", Options: options}
		return &api.Mount{Type: api.Mount_VOLUME, Source: "data", VolumeOptions: &api.Mount_VolumeOptions{DriverConfig: driver}}
	}
	for name, test := range map[string]struct {
		mounts []*api.Mount
		want   string
	}{
		"a folder":              {[]*api.Mount{claims.Bind("/media/disk/app/")}, "/media/disk/app"},
		"a read-only folder":    {[]*api.Mount{{Type: api.Mount_BIND, Source: "/media/films", Readonly: true}}, "/media/films"},
		"a template":            {[]*api.Mount{claims.Bind("/media/{{.Node.Hostname}}/{{.Task.Slot}}")}, "/media/a/2"},
		"a volume on a folder":  {[]*api.Mount{volume(map[string]string{"o": "bind,rw", "device": "/media/db"})}, "/media/db"},
		"a volume on a device":  {[]*api.Mount{volume(map[string]string{"type": "ext4", "device": "/dev/sdb"})}, ""},
		"system folders":        {[]*api.Mount{claims.Bind("/run/dbus"), claims.Bind("/tmp"), claims.Bind("/var/run/docker.sock")}, ""},
		"propagation":           {[]*api.Mount{with("/mnt/a", api.Mount_BindOptions_RSHARED), with("/mnt/b", api.Mount_BindOptions_SLAVE)}, ""},
		"inside its own mount":  {[]*api.Mount{with("/mnt/a", api.Mount_BindOptions_SHARED), claims.Bind("/mnt/a/cache")}, ""},
		"beside the whole host": {[]*api.Mount{with("/", api.Mount_BindOptions_RSLAVE), claims.Bind("/media/db")}, "/media/db"},
	} {
		n := &api.Node{Id: "n", Description: &api.NodeDescription{Hostname: "a"}}
		task := &api.Task{Slot: 2, Spec: &api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: &api.ContainerSpec{Mounts: test.mounts}}}}
		if got := strings.Join(claims.FoldersOf(store.NewLocal(store.Config{}).Read(), n, task), " "); got != test.want {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
}
