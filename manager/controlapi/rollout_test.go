package controlapi_test

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/testing/badinput"
	"skep/model"
)

func TestPauseAndResumeUpdate(t *testing.T) {
	t.Parallel()
	const (
		pause  = "pause"
		resume = "resume"
	)
	for name, test := range map[string]struct {
		state    api.UpdateStatus_UpdateState
		ask      string
		want     api.UpdateStatus_UpdateState
		wantText string
	}{
		"an update is paused":    {api.UpdateStatus_UPDATING, pause, api.UpdateStatus_PAUSED, "update paused on request"},
		"a rollback is paused":   {api.UpdateStatus_ROLLBACK_STARTED, pause, api.UpdateStatus_ROLLBACK_PAUSED, "rollback paused on request"},
		"an update is resumed":   {api.UpdateStatus_PAUSED, resume, api.UpdateStatus_UPDATING, "update in progress"},
		"a rollback is resumed":  {api.UpdateStatus_ROLLBACK_PAUSED, resume, api.UpdateStatus_ROLLBACK_STARTED, "rollback in progress"},
		"pause after completion": {api.UpdateStatus_COMPLETED, pause, api.UpdateStatus_COMPLETED, "nothing to pause"},
		"pause while paused":     {api.UpdateStatus_PAUSED, pause, api.UpdateStatus_PAUSED, "nothing to pause"},
		"resume while running":   {api.UpdateStatus_UPDATING, resume, api.UpdateStatus_UPDATING, "nothing to resume"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newStore(t, `service id: "web" spec { annotations { name: "web" } replicated { } } update_status { state: `+test.state.String()+` }`)
			rollout := newServer(s).Rollout()
			before, _ := s.Read().Services.Get("web")
			var err error
			if test.ask == pause {
				_, err = rollout.Pause(t.Context(), &skep.PauseRolloutRequest{ServiceId: "web"})
			} else {
				_, err = rollout.Resume(t.Context(), &skep.ResumeRolloutRequest{ServiceId: "web"})
			}
			svc, _ := s.Read().Services.Get("web")
			if got := svc.GetUpdateStatus().GetState(); got != test.want {
				t.Errorf("got %s, want %s", got, test.want)
			}
			rest := model.Shallow(svc)
			rest.UpdateStatus, rest.Meta = before.GetUpdateStatus(), before.GetMeta()
			if !proto.Equal(rest, before) {
				t.Errorf("more than the update state changed: %v, before %v", rest, before)
			}
			message := svc.GetUpdateStatus().GetMessage()
			if err != nil {
				message = err.Error()
			}
			if !strings.Contains(message, test.wantText) || test.state == test.want != (model.KindOf(err) == model.Precondition) {
				t.Errorf("got %q, %v; want %q", message, err, test.wantText)
			}
		})
	}
}

func TestMalformedRolloutRequests(t *testing.T) {
	t.Parallel()
	fresh := freshServer(t)
	badinput.Try(t, &skep.Rollout_ServiceDesc, func(t testing.TB) badinput.Server {
		s := fresh(t)
		s.Impl = s.Impl.(interface {
			Rollout() skep.RolloutServer
		}).Rollout()
		return s
	}, []proto.Message{&skep.PauseRolloutRequest{ServiceId: "web"}, &skep.ResumeRolloutRequest{ServiceId: "web"}}, isClientError)
}
