package allocator_test

import (
	"strings"
	"testing"

	"skep/manager/allocator"
	"skep/store/loop/looptest"
)

// ingressIP runs a script and returns the ingress address of the service web.
func ingressIP(t *testing.T, c *looptest.Cluster, script string) string {
	t.Helper()
	c.Draw(t, strings.ReplaceAll(script, ";", "\n"))
	c.Settle(t)
	svc, _ := c.Store.Read().Services.Get("web")
	return svc.GetEndpoint().GetVirtualIps()[0].GetAddr()
}

func TestEachListOfIngressPortsHasItsOwnAddress(t *testing.T) {
	t.Parallel()
	c := cluster()
	first := ingressIP(t, c, "network in subnet=10.0.0.0/24 ingress; node a; service web replicas=2 port=ingress:80;"+
		"task t1 a RUNNING; task t2 a RUNNING")
	if got := ingressIP(t, c, "service web replicas=3; lead"); got != first {
		t.Errorf("scaling changed the address from %s to %s", first, got)
	}
	added := ingressIP(t, c, "service web port=ingress:81")
	reordered := ingressIP(t, c, "service web port=none port=ingress:81 port=ingress:80")
	if added == first || reordered == first || reordered == added {
		t.Errorf("three lists of ports got %s, %s and %s", first, added, reordered)
	}
	if got := ingressIP(t, c, "service web port=8080; lead"); got != reordered {
		t.Errorf("a host port changed the address from %s to %s", reordered, got)
	}
	if got := ingressIP(t, c, "rollback web"); got != first {
		t.Errorf("a rollback gave the first list %s, but its running tasks have %s", got, first)
	}
}

func TestOldIngressAddressIsReservedWhileATaskHasIt(t *testing.T) {
	t.Parallel()
	c := cluster()
	old := ingressIP(t, c, "network in subnet=10.0.0.0/29 ingress; node a; service web port=ingress:80;"+
		"task t1 a RUNNING")
	ingressIP(t, c, "service web port=ingress:81; settle; service other replicas=4 network=in endpoint=dnsrr; lead")
	if strings.Contains(c.Text(), old) {
		t.Fatalf("%s was given away while a task has it:\n%s", old, c.Text())
	}
	if _, spaces := allocator.Usage(c.Store.Read()); spaces[0].Services != 2 {
		t.Errorf("%d addresses are counted for services, want the old and the new one", spaces[0].Services)
	}
	if ingressIP(t, c, "task t1 SHUTDOWN"); !strings.Contains(c.Text(), old) {
		t.Fatalf("%s was not released to a waiting task:\n%s", old, c.Text())
	}
}
