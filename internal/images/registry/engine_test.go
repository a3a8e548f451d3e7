package registry

import (
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"skep/internal/testing/fakeengine"
	"skep/internal/testing/fakeregistry"
	"skep/model"
)

// closedPort is a registry that only the engine reaches.
const closedPort = "localhost:1"

// answeringEngine returns a Client whose engine gives one response to every request, and their number.
func answeringEngine(t *testing.T, status int, body string) (*Client, *atomic.Int32) {
	t.Helper()
	var requests atomic.Int32
	engine := fakeengine.Start(t, "1.12", "1.41", func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		if login, _ := ParseLogin(r.Header.Get("X-Registry-Auth")); r.Method == http.MethodGet && login.Password != "p" {
			t.Errorf("%s has the login %v", r.URL, login)
		}
		w.WriteHeader(status)
		fmt.Fprint(w, body)
	})
	return &Client{Engine: "unix://" + engine.Socket}, &requests
}

func TestEngineResolvesWhatADirectRequestCannot(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		host  string
		build int
	}{
		"no connection":         {closedPort, 2},
		"another server on 443": {fakeregistry.New(t, fakeregistry.Behavior{Status: http.StatusNotFound}).Host, 2},
		"a proxy refuses":       {fakeregistry.New(t, fakeregistry.Behavior{Status: http.StatusForbidden}).Host, 2},
		"the registry answers":  {fakeregistry.New(t, fakeregistry.Behavior{Password: "p", Build: 1}).Host, 1},
	} {
		client, _ := answeringEngine(t, http.StatusOK,
			fmt.Sprintf(`{"Descriptor":{"digest":%q},"Platforms":[{"os":"linux"}]}`, fakeregistry.Digest(2)))
		got, err := client.Resolve(t.Context(), named(t, c.host+"/app"), Login{Username: "u", Password: "p"}, "")
		if err != nil || got.Digest != fakeregistry.Digest(c.build) || len(got.Platforms) != 1 {
			t.Errorf("%s: got %v, %v; want build %d", name, got, err, c.build)
		}
	}
}

func TestRegistrysVerdictThroughTheEngineIsReported(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		status  int
		message string
		want    model.Kind
	}{
		{http.StatusNotFound, "manifest unknown", model.NotFound},
		{http.StatusUnauthorized, "authentication required", model.Denied},
		{http.StatusInternalServerError, "Head: no basic auth credentials", model.Denied},
		{http.StatusInternalServerError, "Head: unauthorized: wrong password", model.Denied},
		{http.StatusInternalServerError, "no route to host", model.Internal},
		{http.StatusForbidden, "authorization denied by plugin", model.Internal},
		{http.StatusOK, "no digest", model.Internal},
	} {
		client, _ := answeringEngine(t, c.status, fmt.Sprintf(`{"message":%q}`, c.message))
		_, err := client.Resolve(t.Context(), named(t, closedPort+"/app"), Login{Username: "u", Password: "p"}, "")
		verdict := c.want != model.Internal
		if model.KindOf(err) != c.want || Unreachable(err) == verdict || strings.Contains(fmt.Sprint(err), c.message) != verdict {
			t.Errorf("%s: got %v, want kind %v", c.message, err, c.want)
		}
	}
}

func TestEngineChecksALoginThatGotNoVerdict(t *testing.T) {
	t.Parallel()
	login := Login{Username: "u", Password: "p"}
	accepting, requests := answeringEngine(t, http.StatusOK, "{}")
	other := fakeregistry.New(t, fakeregistry.Behavior{Password: "other"})
	if err := accepting.Check(t.Context(), other.Host, login); model.KindOf(err) != model.Denied || requests.Load() > 0 {
		t.Errorf("a refused login gives %v after %d requests to the engine", err, requests.Load())
	}
	if err := accepting.Check(t.Context(), closedPort, login); err != nil {
		t.Errorf("a login that the engine accepts gives %v", err)
	}
	refusing, _ := answeringEngine(t, http.StatusUnauthorized, `{"message":"wrong password"}`)
	if err := refusing.Check(t.Context(), closedPort, login); model.KindOf(err) != model.Denied {
		t.Errorf("a login that the engine refuses gives %v", err)
	}
}

func TestRefusedLoginIsNotSentAgain(t *testing.T) {
	t.Parallel()
	client, requests := answeringEngine(t, http.StatusOK, "{}")
	host := fakeregistry.New(t, fakeregistry.Behavior{Password: "other"}).Host
	_, err := client.Resolve(t.Context(), named(t, host+"/app"), Login{Username: "u", Password: "p"}, "")
	if model.KindOf(err) != model.Denied || requests.Load() > 0 {
		t.Errorf("got %v after %d requests to the engine", err, requests.Load())
	}
}
