package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"skep/api"
)

const (
	rolledReplicas, rolledAtOnce = 5000, 500
	scaledReplicas               = 10_000
)

// changes measures a rolling update and a scale-down.
func (s *suite) changes(ctx context.Context) error {
	w, err := s.newManager(ctx, "none")
	if err != nil {
		return err
	}
	defer w.close()
	f, err := startFleet(ctx, w.control, s.agents, w.addr)
	if err != nil {
		return err
	}
	defer f.close()
	if err := s.rollingUpdate(ctx, w.control, f); err != nil {
		return err
	}
	return s.scaleToZero(ctx, w.control, f)
}

// rollingUpdate measures a forced update until the manager reports it complete.
func (s *suite) rollingUpdate(ctx context.Context, control api.ControlClient, f *fleet) error {
	d, err := measureDeploy(ctx, control, f, rolledReplicas)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, 5*time.Minute)
	defer cancel()
	began := time.Now()
	err = d.change(ctx, control, func(spec *api.ServiceSpec) {
		spec.Task.ForceUpdate++
		spec.Update = &api.UpdateConfig{Parallelism: rolledAtOnce, Monitor: durationpb.New(0)}
	})
	for err == nil {
		var r *api.GetServiceResponse
		if r, err = control.GetService(ctx, &api.GetServiceRequest{ServiceId: d.service.Id}); err != nil {
			break
		}
		if state := r.Service.GetUpdateStatus().GetState(); state == api.UpdateStatus_COMPLETED {
			break
		} else if state != api.UpdateStatus_UNKNOWN && state != api.UpdateStatus_UPDATING {
			err = errors.New("check failed: " + r.Service.GetUpdateStatus().GetMessage())
			break
		}
		err = sleep(ctx, 5*time.Millisecond)
	}
	if err != nil {
		return err
	}
	took := time.Since(began)
	r, err := control.ListTasks(ctx, &api.ListTasksRequest{Filters: &api.ListTasksRequest_Filters{
		ServiceIds: []string{d.service.Id}, DesiredStates: []api.TaskState{api.TaskState_RUNNING}, UpToDate: true}})
	if err != nil {
		return err
	}
	if len(r.Tasks) != rolledReplicas {
		return fmt.Errorf("check failed: %d tasks are up to date, want %d", len(r.Tasks), rolledReplicas)
	}
	if err := s.report(result{Bench: "changes", Params: fmt.Sprintf("agents=%d, rolling update of %d, %d at once", s.agents, rolledReplicas, rolledAtOnce),
		Value: took.Seconds(), Unit: "s", Check: "every task is up to date"}); err != nil {
		return err
	}
	return d.remove(ctx, control)
}

// scaleToZero measures scaling a service to zero until all its tasks are deleted.
func (s *suite) scaleToZero(ctx context.Context, control api.ControlClient, f *fleet) error {
	d, err := measureDeploy(ctx, control, f, scaledReplicas)
	if err != nil {
		return err
	}
	began := time.Now()
	if err := d.change(ctx, control, func(spec *api.ServiceSpec) { spec.GetReplicated().Replicas = 0 }); err != nil {
		return err
	}
	if err := d.awaitGone(ctx, control); err != nil {
		return err
	}
	took := time.Since(began)
	return s.report(result{Bench: "changes", Params: fmt.Sprintf("agents=%d, replicas %d → 0", s.agents, scaledReplicas),
		Value: took.Seconds(), Unit: "s", Check: "no task is left"})
}

// change updates the service of a deployment.
func (d deployment) change(ctx context.Context, control api.ControlClient, f func(*api.ServiceSpec)) error {
	r, err := control.GetService(ctx, &api.GetServiceRequest{ServiceId: d.service.Id})
	if err != nil {
		return err
	}
	spec := proto.CloneOf(r.Service.Spec)
	f(spec)
	_, err = control.UpdateService(ctx, &api.UpdateServiceRequest{ServiceId: r.Service.Id, ServiceVersion: r.Service.GetMeta().GetVersion(), Spec: spec})
	return err
}
