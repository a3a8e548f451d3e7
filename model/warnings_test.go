package model_test

import (
	"fmt"
	"strings"
	"testing"

	"skep/api"
	"skep/model"
)

func TestSpecsThatDockerAcceptsAreAccepted(t *testing.T) {
	t.Parallel()
	type result struct {
		err      error
		warnings []string
	}
	service := func(text string) result {
		spec := parse(&api.ServiceSpec{}, `annotations { name: "a" } `+text)
		return result{model.CheckService(spec), model.ServiceWarnings(spec)}
	}
	const hostPort = `global {} endpoint { ports { target_port: 80 publish_mode: HOST } }`
	stopDelay := func(delay, text string) result {
		spec := parse(&api.ServiceSpec{}, `task { container { image: "a" } } `+text)
		spec.Annotations = &api.Annotations{Name: "a", Labels: map[string]string{"skep.stop.delay": delay}}
		return result{model.CheckService(spec), model.ServiceWarnings(spec)}
	}
	spread := func(prefix string, n int) result {
		var preferences strings.Builder
		for i := range n {
			fmt.Fprintf(&preferences, `preferences { spread { spread_descriptor: "%s%d" } }`, prefix, i)
		}
		return service(`global {} task { container { image: "a" } placement {` + preferences.String() + `} }`)
	}
	network := func(driver string) result {
		spec := parse(&api.NetworkSpec{}, `annotations { name: "a" } ipam { configs { subnet: "10.1.0.0/16" } }`)
		spec.DriverConfig = &api.Driver{Name: driver}
		return result{model.CheckNetwork(spec), model.NetworkWarnings(spec)}
	}
	secret := func(data string) result {
		spec := parse(&api.SecretSpec{}, `annotations { name: "a" } driver { name: "org/vault:1" }`)
		spec.Data = []byte(data)
		return result{model.CheckSecret(spec), model.SecretWarnings(spec)}
	}
	volume := parse(&api.VolumeSpec{}, `annotations { name: "_my data/1" } driver { name: "org/nfs:1" } access_mode { mount {} }`)

	for name, test := range map[string]struct {
		got     result
		warning string
	}{
		"spread over a non-label": {spread("node.hostname", 1), `"node.hostname0" is ignored`},
		"64 preferences":          {spread("node.labels.", 64), ""},
		"65 preferences":          {spread("node.labels.", 65), "after the first 64 are ignored"},
		"job with rollback":       {service(`global_job {} rollback {} task { container { image: "a" } }`), "rollback config is ignored"},
		"negative stop grace":     {service(`global {} task { container { image: "a" stop_grace_period { seconds: -1 } } }`), ""},
		"stop delay":              {stopDelay("30s", `global {}`), ""},
		"job with stop delay":     {stopDelay("30s", `global_job {}`), "skep.stop.delay has no effect"},
		"stop delay, host port":   {stopDelay("30s", hostPort), "skep.stop.delay has no effect"},
		"no delay, host port":     {stopDelay("0", hostPort), ""},
		"macvlan with subnet":     {network("macvlan"), "subnet is ignored"},
		"overlay with subnet":     {network("overlay"), ""},
		"secret driver":           {secret(""), ""},
		"secret driver and data":  {secret("x"), "data is ignored"},
		"volume name":             {result{err: model.CheckVolume(volume)}, ""},
	} {
		warnings := strings.Join(test.got.warnings, "\n")
		if test.got.err != nil || !strings.Contains(warnings, test.warning) || test.warning == "" && warnings != "" {
			t.Errorf("%s: got error %v and warnings %q, want no error and %q", name, test.got.err, warnings, test.warning)
		}
	}
}

func TestIsIngress(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]bool{
		`ingress: true`:                   true,
		`annotations { name: "ingress" }`: false,
		`annotations { name: "ingress" labels { key: "com.docker.swarm.internal" } }`: true,
		`annotations { name: "backend" labels { key: "com.docker.swarm.internal" } }`: false,
	} {
		if got := model.IsIngress(parse(&api.NetworkSpec{}, text)); got != want {
			t.Errorf("%s: got %t, want %t", text, got, want)
		}
	}
}

func TestUnreachableRestartLimitWarns(t *testing.T) {
	t.Parallel()
	for policy, want := range map[string]bool{
		`max_attempts: 1 window { seconds: 5 }`:                      true, // the default delay
		`max_attempts: 3 window { seconds: 6 } delay { seconds: 2 }`: true,
		`max_attempts: 3 window { seconds: 7 } delay { seconds: 2 }`: false,
		`max_attempts: 3`:       false,
		`window { seconds: 1 }`: false,
	} {
		warnings := model.ServiceWarnings(parse(&api.ServiceSpec{}, `task { restart { condition: ANY `+policy+` } }`))
		if got := strings.Contains(strings.Join(warnings, ""), "can never be reached"); got != want {
			t.Errorf("%s: got %q, want a warning: %t", policy, warnings, want)
		}
	}
}

func TestUnusableContainerSettingsWarn(t *testing.T) {
	t.Parallel()
	for container, want := range map[string]string{
		`mounts { type: BIND source: "~/data" target: "/d" }`:            `no task can start: the bind mount source "~/data" is not an absolute path`,
		`mounts { type: BIND source: "/data" target: "/d" }`:             "",
		`mounts { type: BIND source: "C:/data" target: "/d" }`:           "",
		`mounts { type: BIND source: "{{.Service.Name}}" target: "/d" }`: "",
		`mounts { type: VOLUME source: "data" target: "/d" }`:            "",
		`dns_config { nameservers: ["192.0.2.1", "::1", "192.0.2"] }`:    `DNS server "192.0.2" cannot be used: it is not an IP address`,
	} {
		warnings := model.ServiceWarnings(parse(&api.ServiceSpec{}, `task { container { `+container+` } }`))
		if got := strings.Join(warnings, "\n"); got != want {
			t.Errorf("%s: got %q, want %q", container, got, want)
		}
	}
}

func TestIneffectiveLabelsWarn(t *testing.T) {
	t.Parallel()
	for spec, want := range map[string]string{
		`annotations { labels { key: "skep.disruption.min-available" value: "1" } }`: "",
		`annotations { labels { key: "traefik.enable" value: "true" } }`:             "",
		`annotations { labels { key: "skep.disruption.minavailable" value: "1" } }`:  `label "skep.disruption.minavailable" has no effect`,
		`task { container { labels { key: "skep.disconnect.grace" value: "5m" } } }`: "label skep.disconnect.grace has no effect on a container",
	} {
		warnings := strings.Join(model.ServiceWarnings(parse(&api.ServiceSpec{}, spec)), "\n")
		if got, _, _ := strings.Cut(warnings, ":"); got != want {
			t.Errorf("%s: got %q, want %q", spec, warnings, want)
		}
	}
}
