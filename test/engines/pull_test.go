package engines

import (
	"bytes"
	"crypto/tls"
	"fmt"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// TestUpdatePullsBeforeItStops updates services on an engine without swarmd. One needs the host port of its
// old task.
func TestUpdatePullsBeforeItStops(t *testing.T) {
	t.Parallel()
	l := newPullLab(t)
	l.join(l.ours)
	for service, options := range map[string][]string{"plain": nil, "web": {"--publish", "8123:8080"}} {
		create := []string{"service", "create", service, "--image", image, "--update-monitor", "1s"}
		l.ours.ctl(t, append(create, options...)...)
		before := l.container(service)
		expectOld := func(when string) {
			t.Helper()
			if got := l.container(service); got != before {
				t.Fatalf("%s: %s runs %q, want %q", when, service, got, before)
			}
			if service == "web" {
				l.await(l.get)
			}
		}

		update := append(slices.Clone(l.ours.swarmctl[1:]), "service", "update", service, "--image", l.registry+"/peer:unpushed")
		if out, err := exec.Command(l.ours.swarmctl[0], update...).CombinedOutput(); err == nil || !bytes.Contains(out, []byte("paused")) {
			t.Fatalf("the update to a missing tag did not pause: %v\n%s", err, out)
		}
		expectOld("after a missing tag")

		next, pull := l.push(), l.holdPulls()
		l.ours.ctl(t, "service", "update", service, "--image", next, "--detach")
		l.awaitPull(pull)
		l.await(func() error { return contains(l.ours.ctl(t, "service", "ps", service), "Preparing") })
		if tasks := l.ours.ctl(t, "service", "ps", service); strings.Contains(tasks, "the service was updated") {
			t.Fatalf("the old task was told to stop during the pull:\n%s", tasks)
		}
		expectOld("during the pull")
		pull.release()
		l.await(func() error { return contains(l.ours.ctl(t, "service", "inspect", service), "Completed") })
		if got := l.container(service); got == before || strings.Count(got, "\n") != 1 {
			t.Fatalf("after the update, %s runs %q", service, got)
		}
	}
	l.await(l.get)
}

// TestPullNumbers measures the downtime of a stop-first update beside a stock manager's.
func TestPullNumbers(t *testing.T) {
	if os.Getenv("SKEP_NUMBERS") == "" {
		t.Skip("make bench-pull runs it; use an idle machine")
	}
	l := newPullLab(t)
	pulls := []time.Duration{time.Second, 10 * time.Second}
	measure := func(update func(image string)) (medians []time.Duration) {
		l.await(l.get)
		for _, duration := range pulls {
			var gaps []time.Duration
			for range 3 {
				gaps = append(gaps, l.downtime(duration, update))
			}
			medians = append(medians, middle(gaps))
		}
		return medians
	}

	l.join(l.stock)
	must(l.builder.Docker(nil, "service", "create", "--name", "web", "--detach", "--no-resolve-image",
		"--constraint", "node.role==worker", "--publish", "published=8123,target=8080,mode=host", image))
	stock := measure(func(next string) {
		l.await(func() error { // the end of the previous update can make this one out of sequence
			_, err := l.builder.Docker(nil, "service", "update", "--detach", "--image", next, "web")
			return err
		})
	})
	must(l.worker.Docker(nil, "swarm", "leave"))

	l.join(l.ours)
	l.ours.ctl(t, "service", "create", "web", "--image", image, "--publish", "8123:8080")
	ours := measure(func(next string) { l.ours.ctl(t, "service", "update", "web", "--detach", "--image", next) })
	for i, duration := range pulls {
		report(fmt.Sprintf("downtime, %s pull", duration), ours[i], stock[i])
	}
}

// pullLab is a worker, two managers that it can join, and a registry behind a proxy that can hold pulls.
type pullLab struct {
	t               *testing.T
	builder, worker *Engine
	stock, ours     manager
	registry        string
	pushed          int
	held            atomic.Pointer[heldPull]
}

// heldPull holds every download from the registry until it is released.
type heldPull struct {
	begun    atomic.Bool
	released chan struct{}
	release  func()
}

func newPullLab(t *testing.T) *pullLab {
	t.Helper()
	engines, err := start(t, 2)
	if err != nil {
		t.Fatal(err)
	}
	host := engines[0].lab.Manager()
	l := &pullLab{t: t, builder: engines[0], worker: engines[1], registry: host + ":5000"}
	l.stock, l.ours = newManagers(t, binaries(t), l.builder)

	backend, dir := host+":5001", t.TempDir()
	config := fmt.Sprintf("version: 0.1\nstorage: {filesystem: {rootdirectory: %s}}\nhttp: {addr: %q, relativeurls: true}\n", dir, backend)
	if err := os.WriteFile(filepath.Join(dir, "registry.yml"), []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	registry := exec.Command("docker-registry", "serve", filepath.Join(dir, "registry.yml"))
	if err := registry.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = registry.Process.Kill()
		_ = registry.Wait()
	})
	l.await(func() error { return fetch("http://" + backend + "/v2/") })

	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: backend})
	proxy.Transport = &http.Transport{}
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		// The managers read manifests and configs too, but only the worker pulls.
		fromWorker := strings.HasPrefix(r.RemoteAddr, l.worker.Addr+":")
		if pull := l.held.Load(); pull != nil && fromWorker && strings.Contains(r.URL.Path, "/blobs/") {
			pull.begun.Store(true)
			<-pull.released
		}
		proxy.ServeHTTP(w, r)
	})}
	listener := must(tls.Listen("tcp", l.registry, must(registryTLS())))
	var serving sync.WaitGroup
	serving.Go(func() { _ = server.Serve(listener) })
	t.Cleanup(func() {
		_ = server.Close()
		serving.Wait()
	})
	return l
}

func (l *pullLab) join(m manager) {
	must(l.worker.Docker(nil, "swarm", "join", "--token", m.token, m.addr))
}

func (l *pullLab) await(f func() error) {
	l.t.Helper()
	if err := eventually(time.Minute, f); err != nil {
		l.t.Fatal(err)
	}
}

// push returns a new image in the registry, which the worker does not have.
func (l *pullLab) push() string {
	l.pushed++
	name := fmt.Sprintf("%s/peer:%d", l.registry, l.pushed)
	layer := must(peerLayer(must(peerProgram())))
	must(l.builder.Docker(bytes.NewReader(layer), "import", "--change", `ENTRYPOINT ["/peer"]`,
		"--change", fmt.Sprint("ENV BUILD=", l.pushed), "-", name))
	must(l.builder.Docker(nil, "push", name))
	return name
}

func (l *pullLab) holdPulls() *heldPull {
	pull := &heldPull{released: make(chan struct{})}
	pull.release = sync.OnceFunc(func() { close(pull.released) })
	l.t.Cleanup(pull.release)
	l.held.Store(pull)
	return pull
}

func (l *pullLab) awaitPull(pull *heldPull) {
	l.t.Helper()
	l.await(func() error {
		if !pull.begun.Load() {
			return fmt.Errorf("the worker has not begun to pull from %s", l.registry)
		}
		return nil
	})
}

// container returns the IDs of the running containers of a service, one per line.
func (l *pullLab) container(service string) string {
	return must(l.worker.Docker(nil, "ps", "--quiet", "--filter", "status=running", "--filter", "name="+service))
}

// get requests the host port of the service web.
func (l *pullLab) get() error { return fetch("http://" + l.worker.Addr + ":8123/") }

// downtime updates web to an image whose pull takes the given time, and returns the longest gap between answers.
func (l *pullLab) downtime(duration time.Duration, update func(image string)) time.Duration {
	next, before, pull := l.push(), l.container("web"), l.holdPulls()
	var longest time.Duration
	var done atomic.Bool
	var polling sync.WaitGroup
	stop := func() {
		done.Store(true)
		polling.Wait()
	}
	defer stop()
	polling.Go(func() {
		ticker := time.NewTicker(20 * time.Millisecond)
		defer ticker.Stop()
		for last, final := time.Now(), false; !final; <-ticker.C {
			final = done.Load()
			if l.get() == nil {
				longest, last = max(longest, time.Since(last)), time.Now()
			}
		}
	})
	update(next)
	l.awaitPull(pull)
	<-time.After(duration)
	pull.release()
	l.await(func() error {
		if now := l.container("web"); now == before || now == "" {
			return fmt.Errorf("web runs %q", now)
		}
		return l.get()
	})
	stop()
	return longest
}

func fetch(address string) error {
	client := http.Client{Timeout: 200 * time.Millisecond, Transport: &http.Transport{DisableKeepAlives: true}}
	response, err := client.Get(address)
	if err != nil {
		return err
	}
	return response.Body.Close()
}

func contains(text, part string) error {
	if !strings.Contains(text, part) {
		return fmt.Errorf("no %q in:\n%s", part, text)
	}
	return nil
}
