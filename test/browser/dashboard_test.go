package browser

import (
	"regexp"
	"slices"
	"syscall"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
)

const markup = `<img src=x onerror="window.injected=1"><b>bold</b>`

// program is a shell script that stands in for an application. It prints markup and a value from its environment.
const program = `echo "starting version $0 with password $PASSWORD"
echo '` + markup + `' >&2
exec sleep 600
`

// scenario is a swarm and a tab that shows the dashboard of watched, which is a follower at first.
type scenario struct {
	tab
	leader, other, watched *manager
	token                  string
}

// The steps share one swarm and one browser, because starting them takes most of the time.
func TestDashboard(t *testing.T) {
	managers := startSwarm(t)
	s := &scenario{tab: openBrowser(t)}
	var first int
	eventually(t, "there is a leader", func() bool {
		first = slices.IndexFunc(managers, func(m *manager) bool { return m.name == m.health().leader() })
		return first >= 0
	})
	s.leader, s.other, s.watched = managers[first], managers[(first+1)%3], managers[(first+2)%3]
	s.token = s.other.ctl("ui", "token")
	for _, step := range []func(){
		s.logIn, s.deploy, s.markupStaysText, s.specAndUsage, s.filterLogs, s.update, s.explain,
		s.crashLoop, s.removedTask, s.createAgain, s.refusedLink, s.revisions, s.jobRuns,
		s.drain, s.leaderChange, s.loseQuorum, s.revoke,
	} {
		step()
	}
}

func (s *scenario) create(name, stack, replicas string, flags ...string) {
	s.t.Helper()
	s.leader.ctl(slices.Concat([]string{
		"service", "create", stack + "_" + name, "--detach", "--process", "/bin/sh", "--replicas", replicas,
		"--label", "com.docker.stack.namespace=" + stack, "--env", "PASSWORD=hunter2",
	}, flags, []string{"--", "-c", program, "1"})...)
}

// logIn uses only the keyboard, with a token from another manager.
func (s *scenario) logIn() {
	s.open(s.watched, "/")
	s.see("#login", "swarmctl ui token")
	s.do(chromedp.KeyEvent("wrong" + kb.Enter))
	s.see("#login-error", "not a dashboard token")
	s.inspect("login")
	s.do(chromedp.KeyEvent(" " + s.token + kb.Enter))
	s.see("#connection", "^live$")
	s.see("#quorum", "can lose 1 of its 3 managers")
	s.see(".good > .headline", "No problems found")
	s.see("#backup", "^Last backup: none")
	s.check(`document.querySelector("#problems h2")?.textContent !== "Problems"`)
}

func (s *scenario) deploy() {
	s.create("web", "shop", "4", "--label", "note="+markup, "--reserve-cpu", "0.05", "--reserve-memory", "64M")
	s.create("db", "shop", "1", "--reserve-cpu", "0.3", "--reserve-memory", "256M")
	s.see("#stack-shop > header", "2 of 2 converged")
	s.see("#nodes", `(CPU used \d+% of [^_]* Memory used [1-9][^_]*.*){3}`)
	s.see("#losses", "shop_db would return unaided")
	s.see("#losses", "(no service would stop.*){2}")
	s.inspect("healthy")
	s.create("index", "reports", "2", "--constraint", "node.labels.disk==ssd")
	s.see(`#problems a[href^="/services/"]`, "^service reports_index is down$")
	s.see(".bad > .headline", `^critical Service reports_index is down\.$`)
	s.see("#service-reports_index", "down$")
	s.check(`document.querySelector("main").innerText.split("no suitable node").length === 2`)
	s.inspect("overview")
}

func (s *scenario) markupStaysText() {
	// Unlike a keyboard, KeyEvent types the slash even though the page has handled it.
	s.do(chromedp.KeyEvent("/" + kb.Backspace + "p_web" + kb.Enter))
	s.see("h1", "Search: p_web")
	s.see(".service", "^shop_web [^ ]+ 4/4 converged$")
	s.do(chromedp.Click(chromedp.CSS("#service-shop_web a")))
	s.see("#labels", regexp.QuoteMeta(markup))
	s.see("#log-lines", regexp.QuoteMeta(markup))
	s.see("#log-lines", `version 1 with password \[hidden\]`)
	s.check(`!window.injected && !document.querySelector("main img, #labels b, #logs b")`)
	s.check(`!document.documentElement.outerHTML.includes("hunter2")`)
}

// update holds a rollout after its first task, so that the intermediate state is certain to be seen.
func (s *scenario) update() {
	s.check(`(window.focused = document.querySelector("#tasks a")).focus() ?? true`)
	s.leader.ctl("service", "update", "shop_web", "--detach", "--update-parallelism", "1", "--update-delay", "1h", "--", "-c", program, "2")
	s.see("#rollout", "4/4 tasks running. 1 of 4 up to date")
	s.see(".title", "progressing")
	s.see("#tasks .past", `^shop_web\.\d \w{7} shutdown `+dateTime+" .* updat")
	s.see("#log-lines", "starting version 2")
	s.inspect("service")
	s.leader.ctl("service", "update", "shop_web", "--detach", "--update-delay", "0s")
	s.see("#rollout", "4 of 4 up to date")
	s.see(".title", "converged")
	s.check(`document.activeElement === window.focused`) // the page was neither reloaded nor rebuilt
	s.do(chromedp.Click(chromedp.CSS("#tasks .past a")))
	s.see("#explanations", "The task has exited")
	s.see("#log-lines", "starting version 1")
	s.inspect("task")
	s.open(s.watched, "/search?q=web.1")
	s.see("#tasks .badge", "^running shutdown$")
	s.inspect("search")
}

func (s *scenario) explain() {
	s.open(s.watched, "/services/reports_index")
	s.see("#explanations", "None of the 3 nodes can run the task.*node.labels.disk")
	s.inspect("pending")
	s.leader.ctl("service", "rm", "reports_index")
	s.see("h1", "Not found")
}

// drain moves all tasks to the watched manager, so that killing the others leaves no processes behind.
func (s *scenario) drain() {
	s.open(s.watched, "/")
	s.see("#nodes", s.leader.name+" manager ready")
	for _, m := range []*manager{s.leader, s.other} {
		s.leader.ctl("node", "drain", m.name)
		s.see("#nodes", m.name+" manager drain [^_]* No tasks")
	}
	s.see("#nodes", s.watched.name+" manager ready CPU used [^_]* 0.5 reserved [^_]* 512MiB reserved shop_db shop_web ×4$")
	s.see("#losses", s.watched.name+": shop_db and shop_web would stay down, because no other machine fits")
	s.see("#stack-shop > header", "2 of 2 converged")
}

func (s *scenario) leaderChange() {
	s.leader.stop(syscall.SIGKILL)
	s.see("#quorum", "("+s.other.name+"|"+s.watched.name+") leader")
	s.see(`#problems a[href^="/nodes/"]`, "manager "+s.leader.name+" is unreachable")
	s.inspect("degraded")
}

func (s *scenario) loseQuorum() {
	s.other.stop(syscall.SIGKILL)
	s.see("#health", "no quorum")
	s.see("#problems", "there is no leader.*cannot reach")
	for _, m := range []*manager{s.leader, s.other} {
		s.see("#quorum", m.name+" unreachable")
	}
	s.see("#service-shop_web", "last known: converged$")
	s.see("#connection", "^no leader$")
	s.inspect("leaderless")
	s.open(s.watched, "/services/shop_web")
	s.see("#rollout", "^Last known: 4/4 tasks running")
	s.inspect("leaderless-service")
	s.open(s.watched, "/")
	s.see("#health", "no quorum")

	s.watched.stop(syscall.SIGTERM)
	s.see("#disconnected", "^Disconnected")
	s.inspect("disconnected")
	s.watched.start() // it verifies the token without a leader
	s.see("#connection", "^no leader$")
	s.see("#health", "no quorum")
	s.see("#quorum", s.other.name)
	s.other.start()
	s.see("#quorum", "If another manager fails")
	s.see("#connection", "^live$")
}

func (s *scenario) revoke() {
	s.open(s.other, "/nodes#token="+s.token)
	s.see("#nodes", s.watched.name)
	s.check(`location.hash === ""`)
	s.do(chromedp.Click(chromedp.CSS(".node:last-child h3 a")))
	s.see("#tasks", "shop_db")
	s.inspect("node")
	s.watched.ctl("ui", "token", "rm", s.watched.ctl("ui", "token", "ls", "-q"))
	s.see("#login-error", "revoked")
	s.check(`!document.body.textContent.includes("shop_db")`)
}
