package cli

import (
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"skep/cli/command"
	"skep/cli/output"
)

func TestLogsExplainsDockersTailFlag(t *testing.T) {
	runStackSwarm(t, 1, 0, func(s *stackSwarm) {
		s.deploy("services: {web: {image: web}}")
		for _, line := range []string{
			"service logs -n 5 app_web", "service logs app_web -n5", "service logs -n=5 app_web",
			"service logs -fn 5 app_web", "task logs -n all app_web.1", "stack logs -n 5 app",
		} {
			s.ctl(strings.Fields(line)...).expect(s.t, command.ExitError, "use --tail N")
		}
		s.ctl("service", "create", "5", "--image", "web").expect(s.t, command.ExitOK)
		s.ctl("service", "logs", "-n", "5", "app_web").expect(s.t, command.ExitOK)
	})
}

func TestDockerSocketIsRecognized(t *testing.T) {
	t.Parallel()
	for name, http2 := range map[string]bool{"HTTP1": false, "HTTP2": true} {
		socket := filepath.Join(t.TempDir(), name)
		listener, err := new(net.ListenConfig).Listen(t.Context(), "unix", socket)
		if err != nil {
			t.Fatal(err)
		}
		engine := &http.Server{Protocols: new(http.Protocols)}
		engine.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if w.Header().Set("Api-Version", "1.47"); r.URL.Path != "/_ping" {
				http.NotFound(w, r)
			}
		})
		engine.Protocols.SetHTTP1(true)
		engine.Protocols.SetUnencryptedHTTP2(http2)
		var serving sync.WaitGroup
		serving.Go(func() { _ = engine.Serve(listener) })
		var errs strings.Builder
		code := Main(t.Context(), []string{"--socket", socket, "service", "ls"}, output.Streams{Out: &errs, Err: &errs})
		if code == command.ExitOK || !strings.Contains(errs.String(), socket+" is a Docker socket") {
			t.Errorf("%s: exit status %d: %s", name, code, &errs)
		}
		_ = engine.Close()
		serving.Wait()
	}
}
