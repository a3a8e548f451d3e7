package filecopy

import (
	"context"
	"testing"

	"skep/api"
	"skep/api/skep"
	"skep/internal/engine/nodelink/nodelinkserver"
	"skep/internal/state"
)

func TestCallerLearnsTheProvidedFiles(t *testing.T) {
	t.Parallel()
	const all = `["/run/secrets/password","/etc/app.conf"]`
	live := func(t *api.Task) { state.SetLiveFiles(t, map[string]string{"/etc/app.conf": "/srv/app.conf"}) }
	for name, c := range map[string]struct {
		reached                api.TaskState
		isUpload, host, isLive bool
		want                   string
	}{
		"running":                    {reached: running, want: all},
		"live file":                  {reached: running, isLive: true, want: `["/run/secrets/password"]`},
		"upload to a live file":      {reached: running, isLive: true, isUpload: true, want: all},
		"host settings":              {reached: running, host: true, want: "null"},
		"stopped with host settings": {reached: shutdown, host: true, want: all},
		"upload with host settings":  {reached: running, host: true, isUpload: true, want: all},
	} {
		s := newSwarm(t)
		s.editWeb(func(spec *api.ServiceSpec) {
			container := spec.Task.GetContainer()
			container.Secrets = []*api.SecretReference{{Target: &api.SecretReference_File{File: &api.FileTarget{Name: "password"}}}}
			container.Configs = []*api.ConfigReference{{Target: &api.ConfigReference_File{File: &api.FileTarget{Name: "/etc/app.conf"}}}}
			if c.host {
				state.SetHostSettings(container, state.HostSettings{UnconfinedPaths: true})
			}
		})
		if c.isLive {
			s.task("t1", "a", c.reached, c.reached, live)
		} else {
			s.task("t1", "a", c.reached, c.reached)
		}
		stream := &copyStream{ctx: t.Context(), request: uploadTo("/")}
		if !c.isUpload {
			stream.request.Operation.Direction = &skep.CopyOperation_Download{Download: &skep.CopyDownload{}}
		}
		relay := func(_ context.Context, c nodelinkserver.Copy) error {
			return c.Send(&skep.TunnelOutput{Output: &skep.TunnelOutput_Started{Started: "t1"}})
		}
		err := (&Server{Store: s.store, Relay: relay}).Copy(stream)
		if err != nil || len(stream.sent) != 2 || string(stream.sent[1].GetStderr()) != c.want+"\n" {
			t.Errorf("%s: got %v, %v", name, stream.sent, err)
		}
	}
}
