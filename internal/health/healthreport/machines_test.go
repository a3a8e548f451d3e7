package healthreport_test

import (
	"strings"
	"testing"

	"skep/internal/health/problem"
	"skep/internal/state/pair"
)

// startShop runs shop_web with some options on a, and adds some steps while b is still paused.
func (w *world) startShop(options, more string) {
	w.run("node b availability=pause; service shop_web compose=true stack=shop delay=0s " + options + "; task t1 RUNNING")
	w.run(more + "node b availability=active")
}

func TestAWaitingServiceSaysHowToGoOn(t *testing.T) {
	t.Parallel()
	const withDatabase = "service shop_db compose=true stack=shop local=data local-data=hold; task t2 RUNNING; "
	for name, c := range map[string]struct {
		options, more, event string
		service, why, next   string
	}{
		"its host is down": {"gateway", "", "node a state=down; node ad state=down", "shop_web",
			"host-gateway", "start a; if it is lost, run 'swarmctl node rm a', and the service starts on another machine"},
		"its project's data is down": {"", withDatabase, "node a state=down; node ad state=down", "shop_web",
			"its project has volume data there", "follows its project's data, which 'swarmctl volume release data --node a' gives up"},
		"only Docker is down": {"", "", "node a state=down", "shop_web", "Docker is down", "'systemctl start docker'"},
		"only Docker is down, with data": {"", withDatabase, "node a state=down", "shop_db",
			"Docker is down", "start Docker on a with 'systemctl start docker'; 'journalctl -u docker' there says why it is down"},
	} {
		w := newWorld(t)
		w.startShop(c.options, c.more)
		w.pair("ad", "a", pair.Record{})
		w.run(c.event + "; wait 1m")
		found := false
		for _, p := range w.report().Problems {
			if p.Id == problem.ServiceFailing.ID(c.service) {
				found = true
				if !strings.Contains(p.Why, c.why) || !strings.Contains(p.Next, c.next) || p.CausedBy != problem.NodeDown.ID("a") {
					t.Errorf("%s: got %v", name, p)
				}
				if strings.HasPrefix(name, "only Docker") && strings.Contains(p.Next, "release") {
					t.Errorf("%s: the advice gives up the data: %s", name, p.Next)
				}
			}
		}
		if !found {
			t.Errorf("%s: %s has no problem", name, c.service)
		}
	}
}

func TestTheForecastKnowsWhichServicesWait(t *testing.T) {
	t.Parallel()
	for options, want := range map[string]string{
		"":                        "shop_web would return unaided",
		"gateway":                 "shop_web would stay down",
		"gateway local-data=move": "shop_web would return unaided",
	} {
		w := newWorld(t)
		w.startShop(options, "")
		if got := w.report().Losses[0].Summary; got != want {
			t.Errorf("%q: got %q, want %q", options, got, want)
		}
	}
}

func TestConstraintsExplainWhyAProjectIsOnSeveralMachines(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.startShop("", "")
	w.run("service shop_db compose=true stack=shop local=data local-data=hold constraint=node.hostname==b; task t2 RUNNING")
	for _, p := range w.report().Problems {
		if p.Id == problem.ProjectScattered.ID("shop") {
			t.Errorf("got %v", p)
		}
	}
}
