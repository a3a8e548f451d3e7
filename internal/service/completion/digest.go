package completion

import (
	"crypto/sha256"
	"encoding/hex"
	"maps"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/internal/state"
	"skep/model"
)

func specDigest(spec *api.ServiceSpec) string {
	return digest(spec.GetTask(), spec.GetAnnotations().GetLabels(), spec.GetReplicatedJob().GetTotalCompletions())
}

// digest identifies the work of a run. A forced update, a registry login and the settings of automatic updates do not change it.
func digest(task *api.TaskSpec, serviceLabels map[string]string, completions uint64) string {
	serviceLabels = maps.Clone(serviceLabels)
	for _, key := range state.AutoUpdateLabels() {
		delete(serviceLabels, key)
	}
	work := &api.ServiceSpec{
		Annotations: &api.Annotations{Labels: serviceLabels},
		Task:        &api.TaskSpec{},
		Mode:        &api.ServiceSpec_ReplicatedJob{ReplicatedJob: &api.ReplicatedJob{TotalCompletions: completions}},
	}
	proto.Merge(work.Task, task)
	work.Task.ForceUpdate = 0
	if container := work.Task.GetContainer(); container != nil {
		container.PullOptions = nil
	}
	encoded, _ := proto.MarshalOptions{Deterministic: true}.Marshal(work) // a valid spec can be encoded
	sum := sha256.Sum256(encoded)
	return hex.EncodeToString(sum[:])
}

// completedDigest returns the digest of the work that the tasks have completed, or "" if their specs differ.
func completedDigest(job *api.ServiceSpec, completed []*api.Task) string {
	completions := uint64(len(completed))
	if model.IsGlobal(job) {
		completions = 0
	}
	of := func(t *api.Task) string {
		return digest(t.GetSpec(), t.GetServiceAnnotations().GetLabels(), completions)
	}
	first := of(completed[0])
	for _, t := range completed[1:] {
		if of(t) != first {
			return ""
		}
	}
	return first
}
