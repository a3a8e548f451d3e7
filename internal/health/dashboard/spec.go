package dashboard

import (
	"slices"

	"skep/api"
	"skep/internal/service/describe"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

// maxSettingValues limits each setting by itself, so that many mounts cannot hide the policies.
const maxSettingValues = 12

type setting struct {
	Name   string
	Values []string
	More   int
}

// settings returns the parts of a service's spec that are not confidential, with the defaults in effect.
func settings(s *store.Snapshot, svc *api.Service, redactor redactor) []setting {
	fields := describe.Files(svc.GetSpec().GetTask())
	for _, attachment := range describe.NetworksOf(svc) {
		n, _ := s.Networks.Get(attachment.GetTarget())
		fields = append(fields, describe.Field{Name: "Network", Value: describe.Network(svc, attachment, n)})
	}
	spec := model.Shallow(svc.GetSpec())
	spec.Task = model.Shallow(spec.GetTask())
	spec.Task.Restart = state.RestartPolicy(svc.GetSpec())
	var all []setting
	for _, f := range append(fields, describe.Policies(model.WithDefaults(spec))...) {
		i := slices.IndexFunc(all, func(s setting) bool { return s.Name == f.Name })
		if i < 0 {
			i, all = len(all), append(all, setting{Name: f.Name})
		}
		if len(all[i].Values) == maxSettingValues {
			all[i].More++
			continue
		}
		value := redactor.redact(f.Value)
		if f.Name == "Constraint" {
			value = withHostnames(s, value)
		}
		all[i].Values = append(all[i].Values, clip(value, maxLabelLen))
	}
	return all
}
