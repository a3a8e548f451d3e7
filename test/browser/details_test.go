package browser

import (
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"

	"github.com/chromedp/chromedp"
)

const dateTime = `\d{4}-\d\d-\d\d \d\d:\d\d:\d\d [A-Z]+[-+:\d]*`

// specAndUsage and filterLogs continue on the page of shop_web, whose tasks run on all three nodes.
func (s *scenario) specAndUsage() {
	s.see("#spec", "Reserved memory 64MiB Restart any, after 5s Updates 1 at once")
	s.see("#restarts", "^Restarts 0$")
	s.see("#cpu, #memory", `^CPU [\d.]+% Memory [1-9][\d.]*[KM]iB$`)
	s.see("#tasks .figure", `^([\d.]+% [\d.]+[KM]iB ?){4}$`)
}

func (s *scenario) filterLogs() {
	s.do(chromedp.Click(chromedp.CSS("#log-filter")), chromedp.KeyEvent("STARTING web.2"))
	s.see("#log-lines div", "^"+dateTime+` ?shop_web\.2 ?starting version 1 with password \[hidden\]$`)
	s.see("#log-matches", "^1 of the last 8 lines match")
	s.do(chromedp.KeyEvent(" hunter2"))
	s.see("#log-matches", "^0 of the last 8 lines match")
	s.open(s.watched, "/services/shop_web")
	s.see("#log-lines", "starting version 1")
}

func (s *scenario) crashLoop() {
	s.leader.ctl("service", "create", "broken", "--detach", "--process", "/bin/sh", "--replicas", "2",
		"--restart-delay", "100ms", "--restart-max-attempts", "3", "--", "-c", "exit 7")
	s.open(s.watched, "/services/broken")
	s.see("#rollout", `The service is down: 0/2 tasks running, 2 given up.*\(7\).*Next: retry`)
	s.check(`document.querySelector("main").innerText.split("(7)").length === 2`)
	s.inspect("crash")
	s.leader.ctl("service", "rm", "broken")
}

// removedTask finds a task by its name, and lets it crash until it has left the history.
func (s *scenario) removedTask() {
	s.leader.ctl("cluster", "update", "--task-history-limit", "2") // a longer history keeps the first task that fails
	defer s.leader.ctl("cluster", "update", "--task-history-limit", "5")
	marker := filepath.Join(s.t.TempDir(), "marker")
	const script = `echo last words; until test -e "$0"; do sleep 0.1; done; exit 7`
	s.leader.ctl("service", "create", "demo_hello", "--detach", "--process", "/bin/sh", "--restart-delay", "10ms",
		"--", "-c", script, marker)
	s.open(s.watched, "/search?q=demo_hello.1")
	s.see("#tasks", `demo_hello\.1 .*running`)
	s.do(chromedp.Click(chromedp.CSS("#tasks a")))
	s.see("#log-lines", "last words")
	if err := os.WriteFile(marker, nil, 0o600); err != nil {
		s.t.Fatal(err)
	}
	s.see("#removed", "This task has been removed")
	s.see("h1", `^demo_hello\.1$`)
	s.see("#log-lines", "last words")
	s.do(chromedp.Click(chromedp.CSS("#removed a")))
	s.see("h1", "^demo_hello$")
	s.leader.ctl("service", "rm", "demo_hello")
}

// createAgain replaces a service while its page is open under its name.
func (s *scenario) createAgain() {
	create := func(word string) {
		s.leader.ctl("service", "create", "phoenix", "--detach", "--process", "/bin/sh", "--", "-c", "echo $0; exec sleep 600", word)
	}
	create("first")
	s.open(s.watched, "/services/phoenix")
	s.see("#log-lines", "first$")
	s.leader.ctl("service", "rm", "phoenix")
	s.see("h1", "Not found")
	create("second")
	s.see("#log-lines span:last-child", "^first second$")
	s.leader.ctl("service", "rm", "phoenix") // the page may never see it missing
	create("third")
	s.see("#log-lines span:last-child", "^first second third$")
	s.check(`document.getElementById("log-status").textContent === ""`)
	s.inspect("created-again")
	s.leader.ctl("service", "rm", "phoenix")
}

func (s *scenario) refusedLink() {
	valid := s.leader.ctl("ui", "token", "ls", "-q")
	revoked := s.leader.ctl("ui", "token")
	s.leader.ctl("ui", "token", "rm", strings.TrimSpace(strings.Replace(s.leader.ctl("ui", "token", "ls", "-q"), valid, "", 1)))
	eventually(s.t, "the watched manager refuses the token", func() bool { return s.watched.refuses(revoked) })
	s.open(s.watched, "/nodes#token="+revoked)
	s.see("#refused-link", "This link was refused: .*revoked")
	s.see("#nodes", s.watched.name)
	s.check(`localStorage.getItem("skep-token") === ` + strconv.Quote(s.token))
}

func (s *scenario) revisions() {
	file := filepath.Join(s.t.TempDir(), "stack.yml")
	for i, message := range []string{"First release", markup} {
		stack := "services:\n  api:\n    x-skep: {process: /bin/sleep}\n    command: ['60" + strconv.Itoa(i) + "']\n" +
			"    deploy: {update_config: {monitor: 1ms}}\n"
		if err := os.WriteFile(file, []byte(stack), 0o600); err != nil {
			s.t.Fatal(err)
		}
		s.leader.ctl("stack", "deploy", "-c", file, "-m", message, "blog")
	}
	s.open(s.watched, "/")
	s.see("#stack-blog", "blog_api")
	s.do(chromedp.Click(chromedp.CSS("#stack-blog h3 a")))
	s.see("#revision-2", "^Revision 2 succeeded "+dateTime+` \S+ Deploy `+regexp.QuoteMeta(markup)+"$")
	s.leader.ctl("stack", "rollback", "--yes", "blog")
	s.see("#revisions tbody", "^Revision 3 succeeded .* Rollback to 1 .* First release$")
	s.leader.ctl("service", "scale", "blog_api=2")
	s.see("#drift", "service blog_api differs: deploy.replicas$")
	s.inspect("stack")
	s.leader.ctl("service", "rm", "blog_api")
}

// jobRuns runs a job that fails once its marker file exists. Its schedule is the next leap day.
func (s *scenario) jobRuns() {
	const script = `test -e "$0" && { echo no space left; exit 1; }; touch "$0"`
	s.leader.ctl("job", "run", "backup", "--process", "/bin/sh", "--label", "skep.schedule=30 2 29 2 *",
		"--restart-condition", "none", "--", "-c", script, filepath.Join(s.t.TempDir(), "marker"))
	s.open(s.watched, "/services/backup")
	s.see("#rollout", "Next run at "+dateTime+` 30 2 29 2 \* in UTC`)
	s.see("#runs", "has not run yet")
	s.leader.ctl("job", "run", "backup")
	s.leader.ctl("job", "run", "backup", "--detach")
	s.see("#runs tbody", "^Run 2 on request failed "+dateTime+".* Run 1 on request succeeded")
	s.inspect("job")

	s.open(s.watched, "/")
	s.see("#service-backup", "next "+dateTime+" failed$")
	s.see("#problems", "the last run of job backup failed")
	s.inspect("failed-run")
	s.do(chromedp.Click(chromedp.CSS("#problems a")))
	s.see("#spec", "Restart none$")
	s.do(chromedp.Click(chromedp.CSS("#runs a")))
	s.see("h1", `^backup\.`)
	s.see("#log-lines", "no space left")
	s.leader.ctl("job", "rm", "backup")
}
