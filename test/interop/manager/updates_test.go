package manager

import (
	"strings"
	"testing"
	"time"

	"github.com/gogo/protobuf/types"
	"github.com/moby/swarmkit/v2/api"
)

const (
	firstImage, secondImage = "example.com/web:1", "example.com/web:2"
	brokenImage             = "example.com/web:broken"
)

// withImage counts the running tasks of a service that have an image.
func (m *swarmd) withImage(t *testing.T, service, image string) (n int) {
	t.Helper()
	for _, task := range m.running(t, service) {
		if task.Spec.GetContainer().Image == image {
			n++
		}
	}
	return n
}

// updateState returns a service's update status.
func (m *swarmd) updateState(t *testing.T, id string) *api.UpdateStatus {
	t.Helper()
	if s := must(m.GetService(m.ctx, &api.GetServiceRequest{ServiceID: id}))(t).Service.UpdateStatus; s != nil {
		return s
	}
	return &api.UpdateStatus{}
}

// rolling returns a spec with three replicas that are updated one at a time.
func rolling(order api.UpdateConfig_UpdateOrder, action api.UpdateConfig_FailureAction) *api.ServiceSpec {
	spec := service("web", 3)
	spec.Task.Restart.Delay = types.DurationProto(time.Hour)
	spec.Update = &api.UpdateConfig{Parallelism: 1, Order: order, FailureAction: action, Monitor: types.DurationProto(time.Millisecond)}
	spec.Rollback = &api.UpdateConfig{Monitor: types.DurationProto(time.Millisecond)}
	return spec
}

func TestRollingUpdate(t *testing.T) {
	t.Parallel()
	for order, least := range map[api.UpdateConfig_UpdateOrder]int{api.UpdateConfig_STOP_FIRST: 2, api.UpdateConfig_START_FIRST: 3} {
		t.Run(order.String(), func(t *testing.T) {
			t.Parallel()
			m := start(t)
			w := m.worker(t, "worker")
			web := m.create(t, rolling(order, api.UpdateConfig_PAUSE))
			m.until(t, "three tasks run", func() bool { return len(m.running(t, web.ID)) == 3 })
			m.update(t, web.ID, func(s *api.ServiceSpec) { s.Task.GetContainer().Image = secondImage })
			m.until(t, "the update has completed", func() bool {
				if n := len(m.running(t, web.ID)); n < least {
					t.Errorf("%d tasks run during the update, want %d at least", n, least)
				}
				return m.updateState(t, web.ID).State == api.UpdateStatus_COMPLETED
			})
			if got := m.withImage(t, web.ID, secondImage); got != 3 {
				t.Errorf("%d tasks run the new image, want 3", got)
			}

			m.rollBack(t, web.ID)
			m.until(t, "the rollback has completed", func() bool {
				return m.updateState(t, web.ID).State == api.UpdateStatus_ROLLBACK_COMPLETED && m.withImage(t, web.ID, firstImage) == 3
			})
			w.undisturbed(t)
		})
	}
}

func TestUpdateFailureAction(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		action      api.UpdateConfig_FailureAction
		state       api.UpdateStatus_UpdateState
		wantMessage string
		old         int // tasks left on the old image
	}{
		{api.UpdateConfig_PAUSE, api.UpdateStatus_PAUSED, "update paused due to failure or early termination of task ", 2},
		{api.UpdateConfig_CONTINUE, api.UpdateStatus_COMPLETED, "update completed", 0},
		{api.UpdateConfig_ROLLBACK, api.UpdateStatus_ROLLBACK_COMPLETED, "rollback completed", 3},
	} {
		t.Run(c.action.String(), func(t *testing.T) {
			t.Parallel()
			m := start(t)
			w := m.worker(t, "worker")
			w.executor.change(func() { w.executor.broken = brokenImage })
			web := m.create(t, rolling(api.UpdateConfig_STOP_FIRST, c.action))
			m.until(t, "three tasks run", func() bool { return len(m.running(t, web.ID)) == 3 })
			m.update(t, web.ID, func(s *api.ServiceSpec) { s.Task.GetContainer().Image = brokenImage })
			m.until(t, "the update has ended", func() bool {
				return m.updateState(t, web.ID).State == c.state && m.withImage(t, web.ID, firstImage) == c.old
			})
			if got := m.updateState(t, web.ID).Message; !strings.HasPrefix(got, c.wantMessage) {
				t.Errorf("update message is %q, want %q", got, c.wantMessage)
			}
			w.undisturbed(t)
		})
	}
}
