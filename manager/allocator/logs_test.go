package allocator_test

import (
	"testing"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/store"
)

func TestTasksGetTheClustersLogLimit(t *testing.T) {
	t.Parallel()
	driver := func(name string, pairs ...string) *api.Driver {
		d := &api.Driver{Name: name, Options: map[string]string{}}
		for i := 0; i < len(pairs); i += 2 {
			d.Options[pairs[i]] = pairs[i+1]
		}
		return d
	}
	limited := driver("json-file", "max-size", "10m", "max-file", "3")
	tagged := driver("json-file", "max-size", "10m", "max-file", "3", "tag", "web")
	for _, test := range []struct{ own, want *api.Driver }{
		{driver("json-file"), limited},
		{driver("json-file", "tag", "web"), tagged},
		{driver("", "tag", "web"), tagged},
		{driver("json-file", "max-file", "9"), driver("json-file", "max-size", "10m", "max-file", "9")},
		{driver("json-file", "max-size", "1g"), driver("json-file", "max-size", "1g")},
		{driver("", "syslog-facility", "mail"), driver("", "syslog-facility", "mail")},
		{driver("journald"), driver("journald")},
	} {
		c := cluster()
		c.Do(t, func(tx *store.Tx) error {
			return tx.Create(&api.Cluster{Id: "c", Spec: &api.ClusterSpec{
				Annotations: &api.Annotations{Name: "default"}, TaskDefaults: &api.TaskDefaults{LogDriver: limited},
			}})
		})
		c.Draw(t, "service a")
		c.Do(t, func(tx *store.Tx) error {
			stored, _ := tx.Services.Named("a")
			service := proto.CloneOf(stored)
			service.Spec.Task.LogDriver = test.own
			return tx.Update(service)
		})
		c.Settle(t)
		if got := c.Tasks()[0].GetLogDriver(); !proto.Equal(got, test.want) {
			t.Errorf("%v: got %v, want %v", test.own, got, test.want)
		}
	}
}
