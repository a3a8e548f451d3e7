package cli

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/cli/command"
)

// must runs a command line that has to succeed.
func (s *swarm) must(line string) result {
	s.t.Helper()
	r := s.with(s.t.Context(), "data", strings.Fields(line)...)
	if r.status != command.ExitOK {
		s.t.Fatalf("swarmctl %s: exit status %d: %s", line, r.status, r.errs)
	}
	return r
}

// specOf returns the spec, without its name, of the service whose ID a command printed.
func (s *swarm) specOf(r result) *api.ServiceSpec {
	svc, _ := s.store.Read().Services.Get(strings.TrimSpace(r.out))
	spec := proto.CloneOf(svc.GetSpec())
	spec.Annotations.Name = ""
	return spec
}

// An updated service must equal one that is created with the flags in want.
func TestUpdateListFlags(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ create, update, want, warning string }{
		{"-e A=1 -e B=secret -e X=0", "--env X=1", "-e X=1", "Warning: --env replaces the whole list and dropped A, B; use --env-add to keep existing entries\n"},
		{"-e A=1", "-e A=2 -e B=3", "-e A=2 -e B=3", ""},
		{"-e A=1 -e B=2 -e C=3", "--env-add A=9 --env-rm B --env-add D=4", "-e A=9 -e C=3 -e D=4", ""},
		{"-l a=1 -l b=2", "--label-add c=x,y --label-rm a", "-l b=2 -l c=x,y", ""},
		{"-l a=1 -l b=2", "--label-rm a --label-add a=3", "-l b=2", ""},
		{"-l a=1 -l b=2", "--label-rm a=1 --label-rm b=3", "-l b=2", "--label-rm b=3 matches nothing"},
		{"--secret one", "--secret-rm one --secret-add one:key", "--secret one:key", ""},
		{"--secret one", "--rm-secret one --add-secret one:key", "", ""},
		{"--config one:key", "--rm-config one --add-config two:key", "--config two:key", ""},
		{"--cap-add CHOWN", "--add-capability CHOWN", "--cap-add CHOWN --cap-add CHOWN", ""},
		{"", "--ulimit NOFILE=1", "--ulimit NOFILE=1:1", ""},
		{"", "--generic-resources a=1 --generic-resources a=2", "--generic-resource a=2", ""},
		{"-l a=1", "-l b=2", "-l b=2", "dropped a; use --label-add"},
		{"-p 80:80 -p 53/udp -p 53", "--publish-rm 80 --publish-rm 53/udp --publish-add 81:80", "-p 53 -p 81:80", ""},
		{"-p 80:80", "-p 443:443", "-p 443:443", "dropped 80:80/tcp"},
		{"-v a:/a -v b:/b", "--mount-rm /a/ --mount-add type=bind,src=/x,dst=/b", "--bind /x:/b", ""},
		{"-v a:/a -v /x:/b --bind /y:/c", "-v /z:/b", "--bind /y:/c --bind /z:/b", "dropped /a; use --mount-add"},
		{"--secret one:key", "--secret-rm one --secret-add source=two,target=key", "--secret two:key", ""},
		{"--secret one", "--secret two", "--secret two", "dropped one;"},
		{"--config one", "--config-add two", "--config one --config two", ""},
		{"--network one", "--network-rm one --network-add name=two,alias=w", "--network two,alias=w", ""},
		{"--network one", "--network two", "--network two", "dropped one;"},
		{"--constraint node.role==worker", "--constraint-rm node.role==worker --constraint-add node.id!=a", "--constraint node.id!=a", ""},
		{"--spread node.labels.a", "--placement-pref-rm spread=node.labels.a --placement-pref-add spread=node.labels.b", "--spread node.labels.b", ""},
		{"--host a:192.0.2.1 --host b:192.0.2.2", "--host-rm a --host-add c=[::1]", "--host b:192.0.2.2 --host c:::1", ""},
		{"--ulimit nofile=1 --ulimit as=2", "--ulimit-add nofile=3:4", "--ulimit nofile=3:4 --ulimit as=2", ""},
		{"--generic-resources a=1,b=2", "--generic-resource-rm a --generic-resource-add c=1", "--generic-resource b=2 --generic-resource c=1", ""},
		{"--cap-add SYS_TIME", "--cap-add CHOWN", "--cap-add CHOWN", "dropped SYS_TIME; use --add-capability"},
		{"", "--dns-rm 192.0.2.1 --replicas 2", "--replicas 2", "--dns-rm 192.0.2.1 matches nothing"},
		{"", "--limit-cpu 2 --reserve-cpu 1 --limit-memory 2g --reserve-memory 1g --workdir /w --update-failure-action rollback --entrypoint 'sh'",
			"--cpu-limit 2 --cpu-reservation 1 --memory-limit 2g --memory-reservation 1g --dir /w --update-on-failure rollback --command sh", ""},
	} {
		t.Run(c.update, func(t *testing.T) {
			t.Parallel()
			s := newSwarm(t, 1, 0)
			for _, kind := range []string{"secret", "config", "network"} {
				if strings.Contains(c.create, "--"+kind) {
					s.must(kind + " create one")
					s.must(kind + " create two")
				}
			}
			s.must("service create -d web --image web " + c.create)
			r := s.must("service update -d web " + c.update)
			if got, want := s.specOf(r), s.specOf(s.must("service create -d other --image web "+c.want)); !proto.Equal(got, want) {
				t.Errorf("got %v\nwant %v", got, want)
			}
			if !strings.Contains(r.errs, c.warning) || c.warning == "" && r.errs != "" {
				t.Errorf("got warning %q, want %q", r.errs, c.warning)
			}
		})
	}
}

func TestBareEnvName(t *testing.T) {
	t.Setenv("TOKEN", "private")
	s := newSwarm(t, 1, 0)
	for _, c := range []struct{ line, want, warning string }{
		{"service create -d web --image web --env TOKEN", "TOKEN", "--env TOKEN unsets the variable"},
		{"service update -d web --env-add TOKEN", "TOKEN=private", ""},
	} {
		r := s.must(c.line)
		if got := strings.Join(s.specOf(r).Task.GetContainer().Env, " "); got != c.want || !strings.Contains(r.errs, c.warning) {
			t.Errorf("%s: got %q and warning %q, want %q and %q", c.line, got, r.errs, c.want, c.warning)
		}
	}
	s.ctl("service", "update", "web", "--env", "").expect(t, command.ExitError, "a variable has no name")
}

func TestUpdateRollbackFlag(t *testing.T) {
	t.Parallel()
	s := newSwarm(t, 1, 0)
	s.must("service create -d web --process web -e A=1 -e B=2")
	s.must("service update -d web --env-rm A")
	s.ctl("service", "update", "web", "--rollback", "--replicas", "2").expect(t, command.ExitError, "--rollback cannot be combined with --replicas")
	s.must("service update -d web --rollback")
	s.must("service inspect web").expect(t, command.ExitOK, "A=1", "B=2")
}

func TestJobRerunRejectsSpecFlags(t *testing.T) {
	t.Parallel()
	s := newSwarm(t, 1, 0)
	s.must("job run -d sums --process sums")
	s.ctl("job", "run", "-d", "sums", "-e", "A=1").expect(t, command.ExitError, "omit --env")
}

func TestNodeUpdateFlags(t *testing.T) {
	t.Parallel()
	s := newSwarm(t, 1, 1)
	s.must("node update w1 --label-add a=1 --availability drain --role manager")
	s.must("node update w1 --label b=2").expect(t, command.ExitOK, "dropped a; use --label-add")
	if spec := s.nodeNow("w1").Spec; spec.Availability != api.NodeSpec_DRAIN || spec.DesiredRole != api.NodeRole_MANAGER {
		t.Errorf("got %v, want a drained manager", spec)
	}
	s.ctl("node", "update", "w1", "--availability", "off").expect(t, command.ExitError, "choose active, drain or pause")
}
