package dockerapi_test

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"skep/internal/access/rights"
	"skep/internal/docker/dockerapi"
)

func TestEngineRequestsOfUsersAreRecorded(t *testing.T) {
	t.Parallel()
	engine := startEngine(t, "1.57", func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		w.Write(body)
	})
	recorded := make(chan string, 10)
	h := dockerapi.New(dockerapi.Config{
		Conn: emptySwarm{}, Engine: engine.Listener.Addr().String(),
		Accessed: func(_ context.Context, action, detail string) { recorded <- strings.TrimSpace(action + " " + detail) },
	})
	ann := rights.Admin("ann")
	ann.UserID = "id"
	proxy := httptest.NewServer(client{handler: h}.as(ann).handler)
	defer proxy.Close()
	const create = `POST /containers/create?name=x {"Image":"alpine","Cmd":["sh","-c","hunter2"],"Env":["A=hunter2"],` +
		`"HostConfig":{"Privileged":true,"PidMode":"host","Binds":["/:/host"],"CapAdd":["ALL"]}}`
	for request, want := range map[string]string{
		create: "POST /containers/create privileged image=alpine program=sh host=pid cap-add=ALL mounts=/ name=x",
		`POST /v1.41/containers/create {"privileged":true,"Cmd":"id -u"}`:  "POST /containers/create privileged program=id",
		`POST /containers/db/exec {"Cmd":["psql","hunter2"],"User":"0"}`:   "POST /containers/db/exec program=psql user=0",
		`POST /volumes/create {"Name":"v","DriverOpts":{"device":"/etc"}}`: "POST /volumes/create name=v device=/etc",
		"POST /containers/" + strings.Repeat("a", 64) + "/start":           "POST /containers/aaaaaaaaaaaa/start",
		"POST /build?t=app&buildargs=hunter2":                              "POST /build t=app",
		"GET /containers/db/archive?path=/run/secrets":                     "GET /containers/db/archive path=/run/secrets",
		"GET /future":                "GET /future",
		"GET /containers/json":       "",
		"GET /containers/db/logs":    "",
		"GET /images/team/app/json":  "",
		"POST /containers/db/resize": "",
	} {
		method, rest, _ := strings.Cut(request, " ")
		path, body, _ := strings.Cut(rest, " ")
		r, _ := http.NewRequestWithContext(t.Context(), method, proxy.URL+path, strings.NewReader(body))
		response, err := proxy.Client().Do(r)
		if err != nil {
			t.Fatal(err)
		}
		echoed, _ := io.ReadAll(response.Body)
		response.Body.Close()
		got := ""
		for len(recorded) > 0 {
			got += <-recorded
		}
		if got != want || string(echoed) != body {
			t.Errorf("%s: recorded %q, want %q; the engine got %q", request, got, want, echoed)
		}
	}
}
