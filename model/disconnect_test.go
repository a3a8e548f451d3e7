package model_test

import (
	"strings"
	"testing"

	"skep/api"
	"skep/model"
)

func TestDisconnectGraceIsValidated(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ grace, mounts, refusal string }{
		{"5m", "", ""},
		{"5", "", "must be a positive duration"},
		{"-1s", "", "must be a positive duration"},
		{"5m", `mounts { type: VOLUME source: "data" target: "/data" }`, ""},
		{"5m", `mounts { type: CLUSTER source: "data" target: "/data" }`, "cannot be used with cluster volumes"},
	} {
		err := model.CheckService(parse(&api.ServiceSpec{}, `annotations { name: "web" labels { key: "skep.disconnect.grace" value: "`+c.grace+`" } }
			task { container { image: "web" `+c.mounts+` } } replicated { replicas: 1 }`))
		if (err == nil) != (c.refusal == "") || err != nil && !strings.Contains(err.Error(), c.refusal) {
			t.Errorf("grace %s with {%s}: got %v, want %q", c.grace, c.mounts, err, c.refusal)
		}
	}
}
