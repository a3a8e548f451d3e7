package looptest

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"skep/api"
	"skep/internal/state"
	"skep/model"
	"skep/store"
)

func (c *Cluster) service(tb TB, name string, words []string) error {
	tb.Helper()
	svc, ok := c.Store.Read().Services.Get(name)
	spec := &api.ServiceSpec{
		Annotations: &api.Annotations{Name: name},
		Task:        &api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: &api.ContainerSpec{Image: "image"}}},
		Mode:        &api.ServiceSpec_Replicated{Replicated: &api.ReplicatedService{Replicas: 1}},
	}
	if ok {
		svc = model.Shallow(svc)
		spec = model.Shallow(svc.GetSpec())
	} else {
		svc = &api.Service{Id: name}
	}
	for _, w := range words {
		k, v, _ := strings.Cut(w, "=")
		if k == "name" { // the ID stays
			spec.Annotations = &api.Annotations{Name: v, Labels: spec.GetAnnotations().GetLabels()}
			continue
		}
		if k == "replicas" {
			n, err := strconv.ParseUint(v, 10, 64)
			if err != nil {
				return err
			}
			spec.Mode = &api.ServiceSpec_Replicated{Replicated: &api.ReplicatedService{Replicas: n}}
			continue
		}
		if k == "mode" {
			if err := setMode(svc, spec, v); err != nil {
				return err
			}
			continue
		}
		if k == "endpoint" {
			spec.Endpoint = &api.EndpointSpec{Mode: api.EndpointSpec_ResolutionMode(api.EndpointSpec_ResolutionMode_value[strings.ToUpper(v)])}
			continue
		}
		if k == "port" && v == "none" {
			spec.Endpoint = nil
			continue
		}
		if k == "port" {
			if err := publish(spec, v); err != nil {
				return err
			}
			continue
		}
		if rule, config, ok := updateRule(spec, k); ok {
			if err := setRule(config, rule, v); err != nil {
				return err
			}
			continue
		}
		if label := map[string]string{"deadline": state.UpdateDeadlineLabel, "backoff": state.BackoffLabel, "strategy": state.StrategyLabel,
			"schedule": state.ScheduleLabel, "timeout": state.ScheduleTimeoutLabel,
			"local-data": state.LocalDataLabel, "compose": state.ComposeLabel, "stack": model.StackLabel,
			"one-off": state.OneOffLabel, "default-order": state.DefaultOrderLabel,
			"stop-delay": state.StopDelayLabel, "traefik": "traefik.enable",
			"grace": state.DisconnectGraceLabel, "min-available": state.MinAvailableLabel, "move-deadline": state.MoveDeadlineLabel}[k]; label != "" {
			labels := map[string]string{label: strings.ReplaceAll(v, "_", " ")}
			for other, value := range spec.GetAnnotations().GetLabels() {
				if other != label {
					labels[other] = value
				}
			}
			if k == "one-off" { // it names a service
				labels[label] = v
			}
			if v == "none" {
				delete(labels, label)
			}
			spec.Annotations = &api.Annotations{Name: spec.GetAnnotations().GetName(), Labels: labels}
			continue
		}
		spec.Task = model.Shallow(spec.GetTask())
		if err := setTaskOption(spec.GetTask(), k, v); err != nil {
			return err
		}
	}
	if job := svc.GetJobStatus(); ok && job != nil && model.RunsAgain(svc.GetSpec(), spec) {
		svc.JobStatus = &api.JobStatus{JobIteration: &api.Version{Index: job.GetJobIteration().GetIndex() + 1}}
	}
	c.Do(tb, func(tx *store.Tx) error {
		if ok {
			return tx.Update(model.Updated(svc, spec, model.UpdateUnfinished(svc, tx.TasksOf(name), tx.Nodes.Get), c.now))
		}
		svc.Spec, svc.SpecVersion = spec, &api.Version{}
		return tx.Create(svc)
	})
	return nil
}

func publish(spec *api.ServiceSpec, v string) error {
	mode := api.PortConfig_HOST
	v, ingress := strings.CutPrefix(v, "ingress:")
	if ingress {
		mode = api.PortConfig_INGRESS
	}
	v, name, _ := strings.Cut(v, "@")
	v, targetText, _ := strings.Cut(v, ":")
	target, err := strconv.ParseUint(cmp.Or(targetText, "80"), 10, 16)
	if err != nil {
		return err
	}
	number, err := strconv.ParseUint(v, 10, 16)
	if err != nil {
		return err
	}
	endpoint := &api.EndpointSpec{Ports: append([]*api.PortConfig(nil), spec.GetEndpoint().GetPorts()...)}
	endpoint.Ports = append(endpoint.Ports, &api.PortConfig{
		Name: name, TargetPort: uint32(target), PublishedPort: uint32(number), PublishMode: mode,
	})
	spec.Endpoint = endpoint
	return nil
}

func setTaskOption(spec *api.TaskSpec, k, v string) error {
	reserved := &api.Resources{}
	if r := spec.GetResources().GetReservations(); r != nil {
		reserved = model.Shallow(r)
	}
	restart := &api.RestartPolicy{Condition: api.RestartPolicy_ANY}
	if r := spec.GetRestart(); r != nil {
		restart = model.Shallow(r)
	}
	placement := &api.Placement{}
	if p := spec.GetPlacement(); p != nil {
		placement = model.Shallow(p)
	}
	var err error
	switch k {
	case "image":
		local := slices.DeleteFunc(slices.Clone(spec.GetContainer().GetMounts()), func(m *api.Mount) bool {
			return m.GetType() == api.Mount_CLUSTER || m.GetSource() == ""
		})
		spec.Runtime = &api.TaskSpec_Container{Container: &api.ContainerSpec{Image: v, Mounts: local}}
	case "local":
		addMount(spec, &api.Mount{Type: api.Mount_VOLUME, Source: v})
	case "bind":
		addMount(spec, &api.Mount{Type: api.Mount_BIND, Source: v})
	case "gateway":
		container := model.Shallow(spec.GetContainer())
		container.Hosts = []string{"host-gateway host.docker.internal"}
		spec.Runtime = &api.TaskSpec_Container{Container: container}
	case "runtime":
		spec.Runtime = &api.TaskSpec_Generic{Generic: &api.GenericRuntimeSpec{Kind: v}}
	case "volume":
		mount(spec, v)
	case "driver":
		addMount(spec, &api.Mount{Type: api.Mount_VOLUME, VolumeOptions: &api.Mount_VolumeOptions{DriverConfig: &api.Driver{Name: v}}})
	case "secret":
		container := model.Shallow(spec.GetContainer())
		container.Secrets = append(container.GetSecrets()[:len(container.GetSecrets()):len(container.GetSecrets())], &api.SecretReference{SecretId: v, SecretName: v})
		spec.Runtime = &api.TaskSpec_Container{Container: container}
	case "login":
		container := model.Shallow(spec.GetContainer())
		container.PullOptions = &api.ContainerSpec_PullOptions{RegistryAuth: v}
		spec.Runtime = &api.TaskSpec_Container{Container: container}
	case "log":
		spec.LogDriver = &api.Driver{Name: v}
	case "network":
		if v == "none" {
			spec.Networks = nil
			break
		}
		target, address, static := strings.Cut(v, ":")
		attachment := &api.NetworkAttachmentConfig{Target: target}
		if static {
			attachment.Addresses = []string{address}
		}
		spec.Networks = append(spec.Networks[:len(spec.Networks):len(spec.Networks)], attachment)
	case "cpu":
		reserved.NanoCpus, err = quantity(k, v)
		spec.Resources = &api.ResourceRequirements{Reservations: reserved}
	case "mem":
		reserved.MemoryBytes, err = quantity(k, v)
		spec.Resources = &api.ResourceRequirements{Reservations: reserved}
	case "generic":
		reserved.Generic, err = model.ParseGenericResources(v)
		spec.Resources = &api.ResourceRequirements{Reservations: reserved}
	case "constraint":
		placement.Constraints = append(append([]string(nil), placement.GetConstraints()...), v)
		if v == "none" {
			placement.Constraints = nil
		}
		spec.Placement = placement
	case "platform":
		os, arch, _ := strings.Cut(v, "/")
		placement.Platforms = append(append([]*api.Platform(nil), placement.GetPlatforms()...), &api.Platform{Os: os, Architecture: arch})
		spec.Placement = placement
	case "spread":
		placement.Preferences = nil
		for label := range strings.SplitSeq(v, ",") {
			placement.Preferences = append(placement.Preferences, &api.PlacementPreference{
				Preference: &api.PlacementPreference_Spread{Spread: &api.SpreadOver{SpreadDescriptor: "node.labels." + label}}})
		}
		spec.Placement = placement
	case "per-node":
		placement.MaxReplicas, err = strconv.ParseUint(v, 10, 64)
		spec.Placement = placement
	case "restart":
		restart.Condition = api.RestartPolicy_RestartCondition(api.RestartPolicy_RestartCondition_value[strings.ToUpper(strings.ReplaceAll(v, "-", "_"))])
		spec.Restart = restart
	case "attempts":
		restart.MaxAttempts, err = strconv.ParseUint(v, 10, 64)
		spec.Restart = restart
	case "delay", "window":
		var d time.Duration
		d, err = time.ParseDuration(v)
		if k == "delay" {
			restart.Delay = durationpb.New(d)
		} else {
			restart.Window = durationpb.New(d)
		}
		spec.Restart = restart
	default:
		return fmt.Errorf("unknown service option %s", k)
	}
	return err
}

// updateRule parses update.RULE or rollback.RULE and returns the config to modify.
func updateRule(spec *api.ServiceSpec, word string) (rule string, config *api.UpdateConfig, ok bool) {
	block := &spec.Update
	rule, ok = strings.CutPrefix(word, "update.")
	if !ok {
		block = &spec.Rollback
		rule, ok = strings.CutPrefix(word, "rollback.")
	}
	if !ok {
		return "", nil, false
	}
	if *block == nil {
		*block = &api.UpdateConfig{Parallelism: 1}
	} else {
		*block = model.Shallow(*block)
	}
	return rule, *block, true
}

func setRule(config *api.UpdateConfig, rule, v string) (err error) {
	var d time.Duration
	switch name := strings.ToUpper(strings.ReplaceAll(v, "-", "_")); rule {
	case "parallelism":
		config.Parallelism, err = strconv.ParseUint(v, 10, 64)
	case "delay":
		d, err = time.ParseDuration(v)
		config.Delay = durationpb.New(d)
	case "monitor":
		d, err = time.ParseDuration(v)
		config.Monitor = durationpb.New(d)
	case "ratio":
		var ratio float64
		ratio, err = strconv.ParseFloat(v, 32)
		config.MaxFailureRatio = float32(ratio)
	case "order":
		config.Order = api.UpdateConfig_UpdateOrder(api.UpdateConfig_UpdateOrder_value[name])
	case "failure":
		config.FailureAction = api.UpdateConfig_FailureAction(api.UpdateConfig_FailureAction_value[name])
	default:
		return fmt.Errorf("unknown rule %q", rule)
	}
	return err
}

// setMode accepts "global", "global-job", "job:TOTAL" and "job:TOTAL/CONCURRENT".
func setMode(svc *api.Service, spec *api.ServiceSpec, v string) error {
	name, numbers, _ := strings.Cut(v, ":")
	switch name {
	case "global":
		spec.Mode = &api.ServiceSpec_Global{Global: &api.GlobalService{}}
		return nil
	case "global-job":
		spec.Mode = &api.ServiceSpec_GlobalJob{GlobalJob: &api.GlobalJob{}}
	case "job":
		total, concurrent, limited := strings.Cut(numbers, "/")
		if !limited {
			concurrent = total
		}
		completions, err := strconv.ParseUint(total, 10, 64)
		if err != nil {
			return err
		}
		limit, err := strconv.ParseUint(concurrent, 10, 64)
		if err != nil {
			return err
		}
		spec.Mode = &api.ServiceSpec_ReplicatedJob{ReplicatedJob: &api.ReplicatedJob{TotalCompletions: completions, MaxConcurrent: limit}}
	default:
		return fmt.Errorf("unknown mode %q", v)
	}
	if svc.GetJobStatus() == nil {
		svc.JobStatus = &api.JobStatus{JobIteration: &api.Version{}}
	}
	return nil
}
