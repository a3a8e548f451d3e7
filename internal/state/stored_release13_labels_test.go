package state

import (
	"maps"
	"slices"
	"testing"
	"time"

	"skep/api"
)

// Release 0.13.0 was the first to store what the tests in this file read.

func taskWithLabel(key, value string) *api.Task {
	return &api.Task{Annotations: &api.Annotations{Labels: map[string]string{key: value}}}
}

func specWithContainerLabel(key, value string) *api.TaskSpec {
	return &api.TaskSpec{Runtime: &api.TaskSpec_Container{Container: &api.ContainerSpec{Labels: map[string]string{key: value}}}}
}

func TestStoredFormatOfUpdatePolicies(t *testing.T) {
	t.Parallel()
	labels := map[string]string{"skep.auto-update": "weekly", "skep.auto-update.timezone": "Europe/Berlin", "skep.auto-update.min-age": "2d"}
	if !HasAutoUpdates(&api.ServiceSpec{Annotations: &api.Annotations{Labels: labels}}) {
		t.Error("the service has no automatic updates")
	}
	policy := UpdatePolicyOf(labels)
	if want := (UpdatePolicy{Schedule: "weekly", Timezone: "Europe/Berlin", MinAge: "2d"}); policy != want {
		t.Errorf("got %+v, want %+v", policy, want)
	}
	if age, err := policy.Age(); err != nil || age != 48*time.Hour {
		t.Errorf("got the age %v, %v", age, err)
	}
	if err := checkAutoUpdateLabels(labels); err != nil {
		t.Error(err)
	}
}

func TestStoredFormatOfEncryption(t *testing.T) {
	t.Parallel()
	for stored, want := range map[string]Encryption{"auto": EncryptionAuto, "true": EncryptionOn, "false": EncryptionOff} {
		spec := &api.ClusterSpec{Annotations: &api.Annotations{Labels: map[string]string{"skep.wireguard": stored}}}
		if got := EncryptionOf(spec); got != want {
			t.Errorf("%s: got %q, want %q", stored, got, want)
		}
	}
}

func TestStoredFormatOfRestartAndIngressLabels(t *testing.T) {
	t.Parallel()
	spec := &api.ServiceSpec{
		Annotations: &api.Annotations{Labels: map[string]string{"skep.stack.no-restart": "true", "skep.stack.names-ingress": "true"}},
		Task:        &api.TaskSpec{Restart: &api.RestartPolicy{Condition: api.RestartPolicy_ON_FAILURE}},
	}
	if !NoRestart(spec) || !NamesIngress(spec) {
		t.Errorf("the service stays down: %t; its files name the mode ingress: %t", NoRestart(spec), NamesIngress(spec))
	}
}

func TestStoredFormatOfDefaultPorts(t *testing.T) {
	t.Parallel()
	web, dns, other := PortEntryText(8080, 80, "TCP"), PortEntryText(53, 53, "UDP"), PortEntryText(443, 443, "TCP")
	for _, c := range []struct {
		stored, entry       string
		isDefault, ipv4Only bool
	}{
		{"all", web, true, false},
		{"8080:80/tcp,0.0.0.0:53:53/udp", web, true, false},
		{"8080:80/tcp,0.0.0.0:53:53/udp", dns, true, true},
		{"8080:80/tcp,0.0.0.0:53:53/udp", other, false, false},
	} {
		ports := DefaultPortsOf(specWithContainerLabel("skep.default-ports", c.stored))
		if ports.Has(c.entry) != c.isDefault || ports.IsIPv4Only(c.entry) != c.ipv4Only {
			t.Errorf("got %t and %t, want %+v", ports.Has(c.entry), ports.IsIPv4Only(c.entry), c)
		}
	}
}

func TestStoredFormatOfRepeatedTargets(t *testing.T) {
	t.Parallel()
	spec := specWithContainerLabel("skep.host-settings", `{"expose":["80/tcp"]}`)
	if got := HostSettingsOf(spec).Expose; !slices.Equal(got, []string{"80/tcp"}) {
		t.Errorf("got %q", got)
	}
	if HasPrivilegedSettings(spec) {
		t.Error("a deploy user can no longer deploy the service")
	}
}

func TestStoredFormatOfLiveFilesAndLinksOfTasks(t *testing.T) {
	t.Parallel()
	files := LiveFiles(taskWithLabel("skep.live-files", `{"/etc/conf":"/shop/conf"}`))
	if !maps.Equal(files, map[string]string{"/etc/conf": "/shop/conf"}) {
		t.Errorf("got the files %q", files)
	}
	links := Links(taskWithLabel("skep.links", "shop_db:db shop_web:web"))
	if !slices.Equal(links, []string{Link("shop_db", "db"), Link("shop_web", "web")}) {
		t.Errorf("got the links %q", links)
	}
}

func TestStoredFormatOfKeptFiles(t *testing.T) {
	t.Parallel()
	for stored, want := range map[string]KeptFiles{
		"awaited":                         {State: FilesAwaited},
		"received":                        {State: FilesReceived},
		"not-needed":                      {State: FilesNotNeeded},
		"gone":                            {State: FilesGone},
		"left-behind no reply":            {State: FilesLeftBehind, Reason: "no reply"},
		"unsupported the driver is btrfs": {State: FilesUnsupported, Reason: "the driver is btrfs"},
	} {
		if got := KeptFilesOf(taskWithLabel("skep.kept-files", stored)); got != want {
			t.Errorf("%s: got %+v, want %+v", stored, got, want)
		}
	}
}

func TestStoredFormatOfDirectStops(t *testing.T) {
	t.Parallel()
	for stored, want := range map[string]time.Time{"ordered": {}, "2027-01-03T03:04:05Z": time.Date(2027, 1, 3, 3, 4, 5, 0, time.UTC)} {
		task := taskWithLabel("skep.direct-stop", stored)
		if !HasDirectStop(task) || !DirectStopBeganAt(task).Equal(want) {
			t.Errorf("%s: swarmd stops the task: %t, since %v", stored, HasDirectStop(task), DirectStopBeganAt(task))
		}
	}
}

func TestStoredFormatOfHeldReplicas(t *testing.T) {
	t.Parallel()
	ended := EndedContainerOf(taskWithLabel("skep.ended-container", `{"blocks_slot":true,"held":true}`))
	if ended != (EndedContainer{BlocksSlot: true, Held: true}) {
		t.Errorf("got %+v", ended)
	}
	if got := StopOf(taskWithLabel("skep.stopped", "Docker was told to stop its container")); got.Code != StopFromOutside {
		t.Errorf("got the reason %+v", got)
	}
}
