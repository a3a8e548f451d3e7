package readiness

import (
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state"
	"skep/model"
	"skep/store"
	"skep/store/revision"
)

func specOf(image string, startInterval time.Duration) *api.TaskSpec {
	container := &api.ContainerSpec{Image: image, Healthcheck: &api.HealthConfig{StartInterval: durationpb.New(startInterval)}}
	return &api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: container}}
}

func TestStartInterval(t *testing.T) {
	t.Parallel()
	s := store.NewLocal(store.Config{})
	for _, version := range []string{"24.0.9", "25.0.0"} {
		node := &api.Node{Id: version, Description: &api.NodeDescription{Engine: &api.EngineDescription{EngineVersion: version}}}
		if err := s.Update(t.Context(), func(tx *store.Tx) error { return tx.Create(node) }); err != nil {
			t.Fatal(err)
		}
	}
	// The image gets a start interval of its own at second 10.
	for i, id := range []string{"without", "with"} {
		r := &skep.StackRevision{RecordId: id, Time: &timestamppb.Timestamp{Seconds: int64(10 * i)}}
		facts := &skep.MountFacts{Image: &skep.ImageVolumes{LacksStartInterval: id == "without"}}
		revision.NoteImage(r, &skep.StackService{Spec: &api.ServiceSpec{Task: specOf("app", 0)}, MountFacts: facts})
		if err := revision.Add(t.Context(), s, "shop", r, &skep.StackContent{}); err != nil {
			t.Fatal(err)
		}
	}
	for name, c := range map[string]struct {
		change func(*api.Task)
		want   time.Duration
	}{
		"none is set":     {func(*api.Task) {}, time.Second},
		"the files set":   {func(t *api.Task) { t.Spec = specOf("app", time.Minute) }, time.Minute},
		"the image sets":  {func(t *api.Task) { t.Meta.CreatedAt.Seconds = 15 }, 0},
		"unknown image":   {func(t *api.Task) { t.Spec = specOf("other", 0) }, 0},
		"an older engine": {func(t *api.Task) { t.NodeId = "24.0.9" }, 0},
		"a stack file":    {func(t *api.Task) { delete(t.ServiceAnnotations.Labels, state.ComposeLabel) }, 0},
	} {
		task := &api.Task{
			Meta: &api.Meta{CreatedAt: &timestamppb.Timestamp{Seconds: 5}}, NodeId: "25.0.0", Spec: specOf("app", 0),
			ServiceAnnotations: &api.Annotations{Labels: map[string]string{model.StackLabel: "shop", state.ComposeLabel: "true"}},
		}
		c.change(task)
		stored := proto.CloneOf(task)
		if got := WithStartCheck(s.Read(), task).Spec.GetContainer().Healthcheck.StartInterval.AsDuration(); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
		if !proto.Equal(task, stored) {
			t.Errorf("%s: the stored task was modified", name)
		}
	}
}

func TestOnlyTheDefaultStartPeriodIsProlonged(t *testing.T) {
	t.Parallel()
	for written, want := range map[time.Duration]time.Duration{state.DefaultStartPeriod: longPeriod, time.Minute: time.Minute} {
		task := &api.Task{Spec: specOf("app", 0), ServiceAnnotations: &api.Annotations{Labels: map[string]string{state.ComposeLabel: "true"}}}
		task.Spec.GetContainer().Healthcheck.StartPeriod = durationpb.New(written)
		sent := WithStartCheck(store.NewLocal(store.Config{}).Read(), task)
		if got := sent.Spec.GetContainer().Healthcheck.StartPeriod.AsDuration(); got != want {
			t.Errorf("%s: got %s, want %s", written, got, want)
		}
	}
}
