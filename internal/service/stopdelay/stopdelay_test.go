package stopdelay_test

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/durationpb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/service/stopdelay"
	"skep/model"
)

func service(labels string) *api.Service {
	annotations := &api.Annotations{Labels: map[string]string{}}
	for label := range strings.FieldsSeq(labels) {
		key, value, _ := strings.Cut(label, "=")
		annotations.Labels[key] = value
	}
	return &api.Service{Spec: &api.ServiceSpec{Annotations: annotations}}
}

func TestLabelsSetTheDelay(t *testing.T) {
	t.Parallel()
	const port = "traefik.http.services.web.loadbalancer.server.port=80"
	for labels, want := range map[string]time.Duration{
		"":                                       0,
		"traefik=yes my.traefik.enable=true":     0,
		"traefik.enable=true":                    20 * time.Second,
		"Traefik.Enable=True":                    20 * time.Second,
		port:                                     20 * time.Second,
		port + " traefik.enable=false":           0,
		"traefik.enable=true skep.stop.delay=0":  0,
		"traefik.enable=true skep.stop.delay=3s": 3 * time.Second,
		"traefik.enable=true skep.stop.delay=x":  20 * time.Second, // stored by an older manager
		"skep.stop.delay=1m":                     time.Minute,
	} {
		if got := stopdelay.Of(service(labels)); got != want {
			t.Errorf("%q: got %s, want %s", labels, got, want)
		}
	}
}

func TestProcessDelayIsPartOfTheWait(t *testing.T) {
	t.Parallel()
	for own, want := range map[time.Duration]time.Duration{
		0: 30 * time.Second, 10 * time.Second: 20 * time.Second, time.Minute: 0,
	} {
		payload, err := anypb.New(&skep.ProcessSpec{Command: "web", StopDelay: durationpb.New(own)})
		if err != nil {
			t.Fatal(err)
		}
		svc := service("skep.stop.delay=30s")
		process := &api.GenericRuntimeSpec{Kind: model.ProcessKind, Payload: payload}
		svc.Spec.Task = &api.TaskSpec{Runtime: &api.TaskSpec_Generic{Generic: process}}
		if got := stopdelay.Of(svc); got != want {
			t.Errorf("with a process delay of %s: got %s, want %s", own, got, want)
		}
	}
}

func TestOnlyDefaultDeadlinesGrow(t *testing.T) {
	t.Parallel()
	svc := service("skep.stop.delay=1m")
	svc.Spec.Update = &api.UpdateConfig{Parallelism: 2}
	move, start := stopdelay.MoveDeadline(svc, stopdelay.Total(svc, 5)), stopdelay.StartDeadline(svc, nil)
	if move != 13*time.Minute || start != 11*time.Minute {
		t.Errorf("got default deadlines of %s and %s, want 13m and 11m", move, start)
	}
	svc = service("skep.stop.delay=1m skep.disruption.deadline=5m skep.update.deadline=2m")
	move, start = stopdelay.MoveDeadline(svc, stopdelay.Total(svc, 5)), stopdelay.StartDeadline(svc, nil)
	if move != 5*time.Minute || start != 2*time.Minute {
		t.Errorf("got explicit deadlines of %s and %s, want 5m and 2m", move, start)
	}
}
