package takeover

import (
	"strings"
	"testing"
)

func TestRevertNamesDualStackNetworks(t *testing.T) {
	const plain = `networks { id: "n4" spec { annotations { name: "plain" } } ipam { configs { subnet: "10.5.0.0/24" } } } `
	const dual = `networks { id: "n6" spec { annotations { name: "dual" } } ipam { configs { subnet: "10.6.0.0/24" } configs { subnet: "fd00::/64" } } } `
	for networks, want := range map[string]string{plain: "", plain + dual: "the services of dual to"} {
		s, err := convert(parse(t, "clusters", networks+"clusters"))
		if err != nil {
			t.Fatal(err)
		}
		if got := dualStackWarning(s.Read()); (got == "") != (want == "") || !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestRevertNamesRetargetedPorts(t *testing.T) {
	task := func(ports string) string {
		return `tasks { id: "t2" service_annotations { name: "api" } status { state: RUNNING } endpoint { ` + ports + ` } } `
	}
	const current, earlier = `ports { published_port: 8080 target_port: 81 } `, `ports { published_port: 8080 target_port: 80 }`
	for tasks, want := range map[string]string{task(current): "", task(current + earlier): "scale api to 0"} {
		s, err := convert(parse(t, "clusters", tasks+"clusters"))
		if err != nil {
			t.Fatal(err)
		}
		if got := retargetedPortsWarning(s.Read()); (got == "") != (want == "") || !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestRevertWaitsForAStagedTask(t *testing.T) {
	for desired, want := range map[string]int{"READY": 1, "RUNNING": 0} {
		s, err := convert(parse(t, "clusters", `services { id: "s9" spec { annotations { name: "db" } } } `+
			`tasks { id: "t9" service_id: "s9" desired_state: `+desired+` annotations { labels { key: "skep.staged-for" value: "t8" } } } clusters`))
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Count(strings.Join(revertBlockers(s.Read()), "\n"), "service db is being updated"); got != want {
			t.Errorf("with desired state %s, got %d blockers, want %d", desired, got, want)
		}
	}
}
