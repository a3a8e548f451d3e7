package clustercmd

import (
	"maps"
	"testing"

	"github.com/spf13/cobra"

	"skep/api"
)

func TestLogOptionsStayWithTheirDriver(t *testing.T) {
	t.Parallel()
	options := map[string]string{"max-size": "10m"}
	for driver, want := range map[string]map[string]string{"json-file": options, "journald": nil} {
		var flags clusterFlags
		c := &cobra.Command{}
		flags.register(c)
		if err := c.ParseFlags([]string{"--log-driver", driver}); err != nil {
			t.Fatal(err)
		}
		spec := &api.ClusterSpec{TaskDefaults: &api.TaskDefaults{LogDriver: &api.Driver{Name: "json-file", Options: options}}}
		if err := flags.apply(c, spec); err != nil {
			t.Fatal(err)
		}
		if got := spec.TaskDefaults.LogDriver; got.Name != driver || !maps.Equal(got.Options, want) {
			t.Errorf("--log-driver %s gives %v", driver, got)
		}
	}
}
