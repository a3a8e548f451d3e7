package model_test

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/prototext"

	"skep/api"
	"skep/model"
)

func TestReadSocketLabelIsRejectedWhereItCannotRestrict(t *testing.T) {
	t.Parallel()
	const label = `labels{key:"skep.docker-api" value:"read"}`
	for _, test := range []struct{ service, container, want string }{
		{label, `mounts{source:"/var/run/docker.sock" target:"/s"} mounts{source:"/run/a" target:"/a"}`, ""},
		{`labels{key:"skep.docker-api" value:"write"}`, "", "must be read"},
		{"", label, "under deploy.labels"},
		{label, `mounts{source:"/var/run/" target:"/s"}`, "cannot restrict"},
		{label, `mounts{source:"/" target:"/s"}`, "cannot restrict"},
		{label, `mounts{source:"/run/{{.Service.Name}}.sock" target:"/s"}`, "cannot restrict"},
	} {
		spec := &api.ServiceSpec{}
		text := `annotations{name:"a" ` + test.service + `} global{} task{container{image:"a" ` + test.container + `}}`
		if err := prototext.Unmarshal([]byte(text), spec); err != nil {
			t.Fatal(err)
		}
		err := model.CheckService(spec)
		if (err == nil) != (test.want == "") || err != nil && !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s: got %v, want %q", text, err, test.want)
		}
	}
}
