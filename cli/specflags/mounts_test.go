package specflags

import (
	"fmt"
	"path/filepath"
	"testing"

	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"

	"skep/api"
)

func TestMountFlags(t *testing.T) {
	t.Parallel()
	local, err := filepath.Abs("site")
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ flag, value, want string }{ // an empty want means an error
		{"--bind", "/a:/b:ro", `source: "/a" target: "/b" readonly: true`},
		{"--bind", "/a:/b:rw,rshared", `source: "/a" target: "/b" bind_options { propagation: RSHARED }`},
		{"--bind", `C:\a:D:\b:ro`, `source: "C:\\a" target: "D:\\b" readonly: true`},
		{"--volume", "/data", `type: VOLUME target: "/data"`},
		{"--volume", "data:/data", `type: VOLUME source: "data" target: "/data"`},
		{"-v", "d:/data:ro,nocopy", `type: VOLUME source: "d" target: "/data" readonly: true volume_options { nocopy: true }`},
		{"-v", "./site:/b", fmt.Sprintf(`source: %q target: "/b"`, local)},
		{"--cluster-volume", "d:/b:rw", `type: CLUSTER source: "d" target: "/b"`},
		{"--mount", "type=bind,src=/a:1,dst=/b,ro,bind-propagation=slave", `source: "/a:1" target: "/b" readonly: true bind_options { propagation: SLAVE }`},
		{"--mount", "type=tmpfs,target=/t,tmpfs-size=1k,tmpfs-mode=1770", `type: TMPFS target: "/t" tmpfs_options { size_bytes: 1024 mode: 01770 }`},
		{"--mount", `source=n,target=/n,volume-driver=local,"volume-opt=o=addr=nfs,rw"`,
			`type: VOLUME source: "n" target: "/n" volume_options { driver_config { name: "local" options { key: "o" value: "addr=nfs,rw" } } }`},
		{"--tmpfs", "/t:exec", `type: TMPFS target: "/t" tmpfs_options { options: '[["exec"]]' }`},
		{"--bind", "/a", ""},
		{"--bind", "/a:/b:readonly", ""},
		{"--bind", "/a:/b:ro,rw", ""},
		{"--volume", "/data:ro", ""},
		{"--cluster-volume", "d:/b:r0", ""},
		{"--mount", "type=bind,source=/a", ""},
		{"--mount", "type=disk,target=/a", ""},
	} {
		d, err := draftOf(t, "--image", "web", c.flag, c.value)
		if (err != nil) != (c.want == "") {
			t.Errorf("%s %s: got error %v, want %q", c.flag, c.value, err, c.want)
		}
		want := &api.Mount{}
		if err := prototext.Unmarshal([]byte(c.want), want); err != nil {
			t.Fatal(err)
		}
		if got := d.container().Mounts; err == nil && (len(got) != 1 || !proto.Equal(got[0], want)) {
			t.Errorf("%s %s: got %v, want %v", c.flag, c.value, got, want)
		}
	}
}
