package readiness_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/store"
	"skep/store/collection"
)

// The proxy has no task, as after a reboot.
func TestTaskThatBindsItsHostName(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		address           string
		checked, updating bool
		want              string
	}{
		"lucky":               {address: "10.0.1.5:80", want: "ready"},
		"unlucky":             {address: "10.0.2.5:80", want: "refused"},
		"unlucky but healthy": {address: "10.0.2.5:80", checked: true, want: "refused"},
		"in an update":        {address: "10.0.2.5:80", updating: true, want: "starting"},
	} {
		t.Run(name, func(t *testing.T) {
			inSwarm(t, func(s *swarm) {
				s.add("proxy", &api.ContainerSpec{Image: "traefik"})
				s.remove("proxy")
				s.listen("new", c.address)
				s.prepare("new")
				s.update(func(tx *store.Tx) error {
					proxy, _ := tx.Services.Get("proxy")
					web, _ := tx.Services.Get("web")
					task, _ := tx.Tasks.Get("new")
					proxy, web, task = proto.CloneOf(proxy), proto.CloneOf(web), proto.CloneOf(task)
					proxy.Spec.Task.Networks = []*api.NetworkAttachmentConfig{{Target: "edge"}}
					task.Networks = []*api.NetworkAttachment{
						{Network: &api.Network{Id: "edge"}, Addresses: []string{"10.0.1.5/24"}},
						{Network: &api.Network{Id: "back"}, Addresses: []string{"10.0.2.5/24"}},
					}
					state.SetListens(task)
					if c.checked {
						task.Spec.GetContainer().Healthcheck = &api.HealthConfig{Test: []string{"CMD", "true"}}
					}
					if c.updating {
						web.UpdateStatus = &api.UpdateStatus{State: api.UpdateStatus_UPDATING}
					}
					found := &skep.SiteFindings{Services: map[string]*skep.ServiceFindings{"web": {BindsHostName: c.checked}}}
					return errors.Join(tx.Update(proxy), tx.Update(web), tx.Update(task), collection.SiteFindings().Put(tx, found))
				})
				s.report("new", api.TaskState_RUNNING, "started")
				message := s.outcome(2*time.Second, "new", c.want).Status.Message
				if c.want != "ready" && !strings.Contains(message, "HOSTNAME=0.0.0.0") {
					s.t.Errorf("got %q", message)
				}
				if c.updating {
					s.outcome(time.Minute, "new", "late")
				}
			})
		})
	}
}
