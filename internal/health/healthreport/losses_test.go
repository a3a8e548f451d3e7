package healthreport_test

import (
	"testing"
	"time"

	"skep/api"
	"skep/api/skep"
	"skep/internal/state/pair"
)

func TestWhatTheLossOfAMachineWouldCost(t *testing.T) {
	t.Parallel()
	one := func(options string) func(*world) { return script("service web " + options + "; task t1 RUNNING") }
	for want, arrange := range map[string]func(*world){
		"no service would stop":                                      script("service web replicas=2; task t1 RUNNING; task t2 RUNNING"),
		"web would return unaided":                                   one("bind=/etc/localtime local-data=hold"),
		"web would return unaided, but at another address":           one("port=80"),
		"web would return without the data (no backup)":              one("local=data"),
		"web would stay down (no backup)":                            one("bind=/srv local-data=hold"),
		"web would stay down, because no other machine fits":         one("constraint=node.id==a"),
		"web would stay down, because the restart condition is none": one("restart=none"),
		"api would return unaided; web would stay down, because no other machine fits": script(
			"node a cpu=2; node b cpu=1 availability=pause; service api cpu=1; service web cpu=1; task t1 RUNNING; task t2 RUNNING; node b availability=active"),
		"db would stay down (backup from 3 hours ago)": func(w *world) {
			w.startDatabase()
			w.run("service db local-data=hold")
			w.saved("")
			w.Wait(3 * time.Hour)
		},
		"web would stay down; the swarm would have no leader to replace tasks": func(w *world) {
			w.managers(2)
			w.run("service web; task t1 RUNNING")
			w.pair("m1", "a", pair.Record{})
		},
	} {
		w := newWorld(t)
		arrange(w)
		if got := w.report().Losses[0]; got.Hostname != "a" || got.Summary != want {
			t.Errorf("got %v, want %q", got, want)
		}
	}
}

func TestASiteDependsOnItsServiceItsProxyAndItsStack(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.siteFindings(nil, &skep.SiteFinding{})
	w.run("node c; service db; task t3 RUNNING")
	w.editSpec("web", func(spec *api.ServiceSpec) { spec.Annotations.Labels["com.docker.stack.namespace"] = "shop" })
	w.editSpec("db", func(spec *api.ServiceSpec) {
		spec.Annotations.Labels = map[string]string{"com.docker.stack.namespace": "shop"}
	})
	for i, want := range []string{
		"shop.example would stop; web would return unaided",
		"shop.example would stop; proxy would return unaided",
		"shop.example may fail; db would return unaided",
	} {
		if got := w.report().Losses[i]; got.Summary != want {
			t.Errorf("got %v, want %q", got, want)
		}
	}
}
