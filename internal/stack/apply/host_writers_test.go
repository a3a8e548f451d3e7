package apply_test

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/stack/stacktest"
	"skep/internal/state"
	"skep/store"
	"skep/store/collection"
)

func volumeMount(name string) *api.Mount {
	return &api.Mount{Type: api.Mount_VOLUME, Source: name, Target: "/data"}
}

func folderMount(path string) *api.Mount {
	return &api.Mount{Type: api.Mount_BIND, Source: path, Target: "/data"}
}

// usersService returns the service app_web, which the user ci may deploy.
func usersService(mounts ...*api.Mount) *api.ServiceSpec {
	spec := stacktest.ContainerService("app_web", "web", 1)
	spec.Task.GetContainer().Mounts = mounts
	return spec
}

func TestHostSettingsAreRefusedForDataThatAUsersServiceCanWrite(t *testing.T) {
	t.Parallel()
	const (
		writes  = "service app_web, which the user ci may have deployed, can write to its data"
		oldTask = "an earlier version of service app_web, which the user ci may have deployed, can still write to its data"
	)
	data := volumeMount("app_data")
	writer, harmless := usersService(data), usersService()
	for name, c := range map[string]struct {
		mount *api.Mount
		// The user's service has the spec stored, and a task with the spec ofTask in a state. Either may be nil.
		stored, previous, ofTask *api.ServiceSpec
		reached                  api.TaskState
		// sent is the spec that the admin deploys together with the host settings.
		sent    *api.ServiceSpec
		refusal string
	}{
		"same volume":          {mount: data, stored: writer, refusal: writes},
		"other volume":         {mount: volumeMount("app_other"), stored: writer},
		"user's slot":          {mount: volumeMount("app_data1"), stored: usersService(volumeMount("app_data{{.Task.Slot}}")), refusal: writes},
		"user's service name":  {mount: volumeMount("app_web"), stored: usersService(volumeMount("{{.Service.Name}}")), refusal: writes},
		"admin's service name": {mount: volumeMount("{{.Service.Name}}"), stored: usersService(volumeMount("app_hub")), refusal: writes},
		"a volume for each":    {mount: volumeMount("{{.Service.Name}}"), stored: usersService(volumeMount("{{.Service.Name}}"))},
		"folder above":         {mount: folderMount("/srv/app/hub"), stored: usersService(folderMount("/srv/app")), refusal: writes},
		"templated folder":     {mount: folderMount("/srv/{{.Service.Name}}"), stored: usersService(folderMount("/srv/app_hub/a")), refusal: writes},
		"other folder":         {mount: folderMount("/srv/{{.Service.Name}}"), stored: usersService(folderMount("/srv/app"))},
		"old task runs":        {mount: data, stored: harmless, ofTask: writer, reached: api.TaskState_RUNNING, refusal: oldTask},
		"old task has ended":   {mount: data, stored: harmless, ofTask: writer, reached: api.TaskState_SHUTDOWN},
		"service was removed":  {mount: data, ofTask: writer, reached: api.TaskState_RUNNING, refusal: oldTask},
		"update may roll back": {mount: data, stored: harmless, previous: writer, refusal: oldTask},
		"deployed together":    {mount: data, stored: writer, ofTask: writer, reached: api.TaskState_RUNNING, sent: writer},
		"mount leaves with it": {mount: data, stored: writer, ofTask: writer, reached: api.TaskState_RUNNING, sent: harmless, refusal: oldTask},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := state.HostSettings{Privileged: true}
			f := newHostFixture(t, h)
			hub := withHostSettings("app_hub", h)
			hub.GetService().Spec.Task.GetContainer().Mounts = []*api.Mount{proto.CloneOf(c.mount)}
			parts := []*skep.StackPart{hub}
			if c.sent != nil {
				parts = append(parts, stacktest.ServicePart(proto.CloneOf(c.sent)))
			}
			r := f.Request(parts)
			var objects []store.Object
			if c.stored != nil {
				objects = append(objects, &api.Service{Id: "web", Spec: c.stored, PreviousSpec: c.previous})
			}
			if spec := c.ofTask; spec != nil {
				objects = append(objects, &api.Task{
					Id: "old", ServiceId: "web", Slot: 1, NodeId: "n0", Spec: spec.Task, ServiceAnnotations: spec.Annotations,
					DesiredState: api.TaskState_SHUTDOWN, Status: &api.TaskStatus{State: c.reached},
				})
			}
			err := f.Store.Update(t.Context(), func(tx *store.Tx) error {
				for _, o := range objects {
					if err := tx.Create(o); err != nil {
						return err
					}
				}
				rights := &skep.Rights{Role: skep.Rights_DEPLOY, Stacks: []string{r.Options.Name}}
				return collection.Users().Put(tx, &skep.User{Id: "ci", Name: "ci", Rights: rights})
			})
			if err != nil {
				t.Fatal(err)
			}
			_, err = f.NewDeployment(r, f.Store).Service(t.Context(), hub.GetService().Spec)
			if c.refusal == "" && err != nil {
				t.Errorf("got %v, want no refusal", err)
			}
			if c.refusal != "" && (err == nil || !strings.HasPrefix(err.Error(), c.refusal)) {
				t.Errorf("got %v, want %q", err, c.refusal)
			}
		})
	}
}
