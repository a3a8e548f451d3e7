package compose

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"skep/internal/state"
	"skep/internal/sys/cron"
	"skep/internal/sys/escape"
)

// This file replaces pre_start and jobs with services that run to completion.

// replacePreStart chains one one-shot service for each hook. compose-go has given each hook the settings that it inherits.
func replacePreStart(r *replacement, service string) (string, error) {
	parent, q := r.merged(service), r.quoterOf("services", service)
	shared, err := r.sharedMounts(service, map[string]bool{service: true})
	if err != nil {
		return "", err
	}
	if isGlobal := child(parent, "deploy")["mode"] == "global"; isGlobal && len(shared) > 0 {
		return "", errors.New("a one-shot service cannot prepare the mounts of a global service on each machine")
	}
	after := mapping{}
	for other, d := range r.written[service].DependsOn {
		after[other] = dependencyEntry(Condition(d.Condition), d.Required)
	}
	for _, item := range list(parent["pre_start"]) {
		hook, _ := item.(mapping)
		if perReplica, _ := parseBool(text(hook["per_replica"])); perReplica {
			return "", errors.New("a one-shot service cannot run for each replica")
		}
		name := r.unusedName(service + "-pre-start")
		if err := r.addContainer(name, q, oneShotSettings(parent, hook), shared); err != nil {
			return "", err
		}
		r.addConstraints(name, service)
		if len(after) > 0 {
			r.section("services", name)["depends_on"] = after
		}
		after = mapping{name: dependencyEntry(Completed, true)}
	}
	settings := r.section("services", service)
	settings["pre_start"], settings["depends_on"] = reset(), after
	r.notef("The one-shot services have copies of the settings of %s. When you change those settings, change the copies too.", service)
	r.notef(imageVolumesNote)
	return "a one-shot service", nil
}

// oneShotSettings leaves out the names, addresses and labels of a hook. With those, it would get the requests for the
// old version of its service, which is still running.
func oneShotSettings(parent, hook mapping) mapping {
	settings := maps.Clone(hook)
	for _, name := range []string{"per_replica", "hostname", "mac_address", "labels", "label_file"} {
		delete(settings, name)
	}
	if networks := child(hook, "networks"); networks != nil {
		var names []any
		for _, name := range sortedKeys(networks) {
			names = append(names, name)
		}
		settings["networks"] = names
	}
	if hasParentsImage := hook["image"] == parent["image"]; hasParentsImage {
		settings["build"] = parent["build"]
	}
	settings["profiles"] = parent["profiles"]
	return settings
}

// addContainer adds a service to the document. It gets the shared mounts, except where it has its own.
func (r *replacement) addContainer(name string, q quoter, settings mapping, shared mountsByTarget) error {
	all, err := r.mountsFrom(settings, map[string]bool{})
	if err != nil {
		return err
	}
	maps.Copy(all, shared)
	for target, m := range ownMounts(q.section, q.owner, settings) {
		m.isPrivate = true
		all[target] = m
	}
	service := r.section("services", name)
	if err := r.addMounts(name, all); err != nil {
		return err
	}
	for _, setting := range sortedKeys(settings) {
		value := settings[setting]
		isReplaced := slices.Contains([]string{"volumes", "volumes_from", "triggers", "name", "#extensions"}, setting)
		if !isReplaced && value != nil && !isDefaultNetwork(setting, value) {
			service[setting] = q.quote(setting, value)
		}
	}
	return nil
}

func isDefaultNetwork(setting string, value any) bool {
	if attachments, ok := value.(mapping); ok && setting == "networks" {
		attachment, isJoined := attachments[defaultNetwork]
		return len(attachments) == 1 && isJoined && isEmpty(attachment)
	}
	return setting == "networks" && slices.Equal(list(value), []any{defaultNetwork})
}

// replaceJobs turns each schedule of a job into a scheduled job, and any other job into a service for swarmctl run.
func replaceJobs(r *replacement, _ string) (string, error) {
	jobs := child(r.model, "jobs")
	for _, name := range sortedKeys(jobs) {
		job, q := child(jobs, name), r.quoterOf("jobs", name)
		schedules := list(child(job, "triggers")["schedule"])
		if err := r.checkDependents(name, len(schedules) > 0); err != nil {
			return "", err
		}
		if len(schedules) == 0 {
			if err := r.addManualJob(name, q, job); err != nil {
				return "", err
			}
		}
		for _, schedule := range schedules {
			if err := r.addScheduledJob(r.unusedName(name), q, job, schedule); err != nil {
				return "", err
			}
		}
	}
	r.root["jobs"] = reset()
	return "services", nil
}

// dependents returns the keys of the services, or of the jobs, that depend on a job.
func (r *replacement) dependents(section, job string) []string {
	all := child(r.model, section)
	return slices.DeleteFunc(sortedKeys(all), func(name string) bool { return child(child(all, name), "depends_on")[job] == nil })
}

// checkDependents accepts only the dependents for which Compose, too, runs a job at every deploy.
func (r *replacement) checkDependents(job string, isScheduled bool) error {
	services, jobs := r.dependents("services", job), r.dependents("jobs", job)
	if isScheduled && len(services)+len(jobs) > 0 {
		return fmt.Errorf("nothing can depend on a scheduled job such as %s", job)
	}
	others := slices.DeleteFunc(services, func(name string) bool { return len(r.written[name].Profiles) == 0 })
	if others = append(others, jobs...); len(others) > 0 {
		return fmt.Errorf("%s would run at every deploy, and not only before %s", job, others[0])
	}
	return nil
}

// addManualJob gives a job a profile, so that no deploy starts it, unless a service waits for it.
func (r *replacement) addManualJob(name string, q quoter, job mapping) error {
	if len(r.dependents("services", name)) > 0 {
		r.notef("%s also runs during a deploy, because it is a dependency.", name)
		return r.addContainer(name, q, job, nil)
	}
	// With its own profiles, a deploy that selects one would start the job. Its dependencies may still need them.
	command := "swarmctl run"
	for _, profile := range list(job["profiles"]) {
		command += " --profile " + escape.Argument(text(profile))
	}
	name, settings := r.unusedName(name), maps.Clone(job)
	settings["profiles"] = []any{"manual"}
	r.notef("Run %s with: %s %[1]s", name, command)
	return r.addContainer(name, q, settings, nil)
}

func (r *replacement) addScheduledJob(name string, q quoter, job mapping, written any) error {
	schedule, isLong := written.(mapping)
	if !isLong {
		schedule = mapping{"cron": written}
	}
	zone, err := cron.Zone(text(schedule["timezone"]))
	if err == nil {
		_, err = cron.Parse(text(schedule["cron"]), zone)
	}
	if err != nil {
		return fmt.Errorf("the schedule of %s is invalid for Skep: %w", q.owner, err)
	}
	labels := mapping{state.ScheduleLabel: q.restore("cron", schedule["cron"])}
	if short := q.written[namedValue{"schedule", text(schedule["cron"])}]; short != "" {
		labels[state.ScheduleLabel] = short
	}
	if schedule["timezone"] != nil {
		labels[state.ScheduleTimezoneLabel] = q.restore("timezone", schedule["timezone"])
	} else {
		r.notef("The schedule of %s is in UTC, unless you add the label %s.", name, state.ScheduleTimezoneLabel)
	}
	if schedule["concurrency"] == "queue" {
		r.notef("concurrency: queue has no equivalent. %s skips a time while its last run is in progress.", name)
	}
	if schedule["missed_fires"] == "skip" {
		r.notef("missed_fires: skip has no equivalent. %s still runs if it is at most an hour late.", name)
	}
	r.section("services", name)["deploy"] = mapping{"mode": "replicated-job", "labels": labels}
	return r.addContainer(name, q, job, nil)
}
