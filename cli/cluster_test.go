package cli

import (
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"skep/api"
	"skep/api/skep"
	"skep/ca"
	"skep/cli/command"
	"skep/internal/sys/version"
)

// bubble runs a test on a swarm in fake time.
func bubble(t *testing.T, managers, workers int, test func(t *testing.T, s *swarm)) {
	t.Helper()
	t.Parallel()
	synctest.Test(t, func(t *testing.T) { test(t, newSwarm(t, managers, workers)) })
}

func noLeader() error {
	return status.Error(codes.Unavailable, "no manager leads: host-m2 (10.0.0.2:4242) and host-m3 (10.0.0.3:4242) are unreachable\nStart one of them")
}

func TestHealthOutputAndExitStatus(t *testing.T) {
	bubble(t, 3, 1, func(t *testing.T, s *swarm) {
		r := s.ctl("cluster", "health")
		want := strings.ReplaceAll(`No problems found.
The swarm can lose 1 of its 3 managers.

HOSTNAME  STATUS     ADDRESS        BEHIND  CERTIFICATE  VERSION
host-m1   Leader     10.0.0.1:4242  0                    $VERSION
host-m2   Reachable  10.0.0.2:4242  0                    $VERSION
host-m3   Reachable  10.0.0.3:4242  0                    $VERSION

If a machine is lost:
  host-m1: no service would stop
  host-m2: no service would stop
  host-m3: no service would stop
  host-w1: no service would stop
`, "$VERSION", version.String())
		if r.status != command.ExitOK || r.out != want || r.errs != "" {
			t.Errorf("exit status %d, output\n%s%s\nwant\n%s", r.status, r.out, r.errs, want)
		}
		s.locked(func() {
			s.raft.Members[2].Reachability, s.raft.Members[2].UnreachableSince, s.raft.Members[2].Match = api.RaftMemberStatus_UNREACHABLE, time.Now().Add(-5*time.Minute), 58
		})
		s.ctl("cluster", "health").expect(t, command.ExitFailed,
			"If another manager fails, nothing can be changed: 2 of 3 managers are reachable and 2 are needed.\n",
			"host-m3   Unreachable (5 minutes ago)  10.0.0.3:4242  42 ",
			"\nCritical: manager host-m3 is unreachable\n  why:  the leader has had no response from 10.0.0.3:4242 for 5 minutes:",
			"\n  next: restart swarmd on host-m3")
		s.locked(func() { s.raft.Members[1].Reachability = api.RaftMemberStatus_UNREACHABLE })
		s.ctl("cluster", "health").expect(t, command.ExitUnavailable, "The swarm cannot be changed: 1 of 3 managers is reachable and 2 are needed.")
	})
}

func TestStrictHealthAcceptsNotes(t *testing.T) {
	bubble(t, 1, 0, func(t *testing.T, s *swarm) {
		s.ctl("cluster", "health", "--strict").expect(t, command.ExitOK, "Note: there is one manager")
	})
}

func TestHealthJSON(t *testing.T) {
	bubble(t, 3, 0, func(t *testing.T, s *swarm) {
		s.locked(func() { s.raft.Members[2].Reachability = api.RaftMemberStatus_UNREACHABLE })
		r := s.ctl("cluster", "health", "-o", "json")
		var h struct {
			State, Verdict string
			Managers       []struct{ Hostname, Reachability string }
			CanLose        int `json:"can_lose"`
			Problems       []struct{ Severity, What, Why, Next string }
		}
		if err := json.Unmarshal([]byte(r.out), &h); err != nil {
			t.Fatalf("%v in %s", err, r.out)
		}
		if r.status != command.ExitFailed || r.errs != "" || h.State != "CRITICAL" ||
			len(h.Managers) != 3 || h.Managers[2].Reachability != "UNREACHABLE" || len(h.Problems) != 1 || h.Problems[0].Next == "" {
			t.Errorf("exit status %d, got %+v, want three managers, of which the last is unreachable, and one problem", r.status, h)
		}
	})
}

func TestHealthWithoutLeader(t *testing.T) {
	bubble(t, 3, 0, func(t *testing.T, s *swarm) {
		s.locked(func() { s.err, s.node.Leader, s.node.Message = noLeader(), false, "no manager leads yet" })
		s.ctl("cluster", "health").expect(t, command.ExitUnavailable,
			"The swarm cannot be changed: it has no leader.\n",
			"m1         Reachable  10.0.0.1:4242", "(unknown)  Unknown    10.0.0.2:4242", "(unknown)  Unknown    10.0.0.3:4242",
			"\nCritical: there is no leader\n  why:  no manager leads: host-m2 (10.0.0.2:4242)", `\nStart one of them`, "  next: start the missing managers",
			"\nNote: this node is not ready\n  why:  no manager leads yet\n")
		s.ctl("cluster", "health", "-o", "json").expect(t, command.ExitUnavailable, `"state": "NO_QUORUM"`)
		s.locked(func() { s.node.State = skep.StatusResponse_LOCKED })
		s.ctl("cluster", "health").expect(t, command.ExitUnavailable, "This manager is locked.\n", "  next: unlock it with 'swarmctl cluster unlock'")
	})
}

func TestHealthShowsRootRotation(t *testing.T) {
	bubble(t, 1, 5, func(t *testing.T, s *swarm) {
		root := newRoot(t)
		s.editNode("m1", func(n *api.Node) { n.Certificate = &api.Certificate{Certificate: root} })
		s.editCluster(func(c *api.Cluster) { c.RootCa.RootRotation = &api.RootRotation{CaCert: root} })
		s.converge("m1")
		s.editNode("w4", func(n *api.Node) { n.Status.State = api.NodeStatus_DOWN })
		s.ctl("cluster", "health").expect(t, command.ExitOK,
			"One manager: if it fails, nothing can be changed.\n", "7305 days left",
			"\nRoot CA rotation in progress: 1/6 nodes rotated; waiting for host-w4 (it is down), host-w1, host-w2 and 2 more\n",
			"\nWarning: the root CA rotation is blocked by node host-w4\n")
		s.ctl("cluster", "health", "--strict").expect(t, command.ExitFailed, "\nWarning: the root CA rotation is blocked")
	})
}

func TestClusterInspect(t *testing.T) {
	bubble(t, 3, 1, func(t *testing.T, s *swarm) {
		s.locked(func() { s.raft.Members[2].Reachability = api.RaftMemberStatus_UNREACHABLE })
		s.ctl("cluster", "inspect").expect(t, command.ExitOK,
			"Root certificate:      "+ca.HashOf([]byte("OLD")), "Autolock:              no",
			"Manager:               host-m1 10.0.0.1:4242 Leader\n", "Manager:               host-m2 10.0.0.2:4242 Reachable\n", "Manager:               host-m3 10.0.0.3:4242 Unreachable\n")
		s.editCluster(func(c *api.Cluster) {
			c.Spec.EncryptionConfig = &api.EncryptionConfig{AutoLockManagers: true}
			c.RootCa.RootRotation, c.RootCa.CaKey = &api.RootRotation{CaCert: newRoot(t), CaKey: []byte("KEY")}, []byte("KEY")
		})
		s.converge("w1")
		s.ctl("cluster", "inspect").expect(t, command.ExitOK,
			"Root rotation:         1/4 nodes rotated; waiting for host-m1, host-m2, host-m3\n", "Autolock:              yes")
		r := s.ctl("cluster", "inspect", "-o", "json")
		r.expect(t, command.ExitOK, `"auto_lock_managers": true`, `"root_rotation": {`)
		if strings.Contains(r.out, "ca_key") {
			t.Errorf("output contains a key: %s", r.out)
		}
	})
}

func TestJoinTokenUsesReachableManager(t *testing.T) {
	bubble(t, 3, 0, func(t *testing.T, s *swarm) {
		s.ctl("cluster", "join-token", "manager").expect(t, command.ExitOK,
			"SWARM_JOIN_TOKEN=SWMTKN-m swarmd --firewall-file /var/lib/skep/firewall.nft --engine /var/run/docker.sock --join-addr 10.0.0.1:4242\n",
			`SWARMD_OPTS="--engine /var/run/docker.sock --join-addr 10.0.0.1:4242" in /etc/default/swarmd`)
		s.locked(func() { s.raft.Leader, s.raft.Members[2].Reachability = 0, api.RaftMemberStatus_UNREACHABLE })
		s.locked(func() { s.raft.Members[0].Reachability = api.RaftMemberStatus_UNREACHABLE })
		s.ctl("cluster", "join-token", "worker").expect(t, command.ExitOK, "--join-addr 10.0.0.2:4242\n")
	})
}

func TestJoinTokenRotatesOnlyItsRole(t *testing.T) {
	bubble(t, 1, 0, func(t *testing.T, s *swarm) {
		before := s.must("cluster join-token -q worker").out
		s.must("cluster join-token --rotate manager")
		s.ctl("cluster", "join-token", "--rotate", "wroker").expect(t, command.ExitError, `invalid role "wroker"`)
		s.ctl("cluster", "join-token", "-q", "worker").expect(t, command.ExitOK, before)
		s.ctl("cluster", "join-token", "--rotate", "worker").expect(t, command.ExitOK, "SWARM_JOIN_TOKEN=SWMTKN-new swarmd")
	})
}

func TestClusterUpdate(t *testing.T) {
	t.Parallel()
	root := filepath.Join(t.TempDir(), "root.pem")
	if err := os.WriteFile(root, []byte("ROOT"), 0o600); err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		s := newSwarm(t, 1, 0)
		s.ctl("cluster", "update", "--snapshot-interval", "5000", "--keep-entries", "100", "--keep-snapshots", "2", "--heartbeat-tick", "2", "--election-tick", "20",
			"--taskhistory", "3", "--certexpiry", "24h", "--external-ca", "protocol=cfssl,url=https://ca.test/sign,cacert="+root+",label=x", "--external-ca", `"protocol=CFSSL","url=https://other.test/a,b"`).
			expect(t, command.ExitOK, clusterID+"\n", "Raft ticks in effect: heartbeat 2, election 20.\n")
		s.ctl("cluster", "inspect").expect(t, command.ExitOK, "heartbeat 2, election 20\n")
		spec := s.clusterNow().Spec
		if r := spec.Raft; r.SnapshotInterval != 5000 || r.LogEntriesForSlowFollowers != 100 || r.KeepOldSnapshots != 2 || r.HeartbeatTick != 2 || r.ElectionTick != 20 {
			t.Errorf("raft settings are %v", r)
		}
		if c := spec.CaConfig; c.NodeCertExpiry.AsDuration() != 24*time.Hour || len(c.ExternalCas) != 2 || string(c.ExternalCas[0].CaCert) != "ROOT" ||
			c.ExternalCas[0].Options["label"] != "x" || c.ExternalCas[1].Url != "https://other.test/a,b" {
			t.Errorf("CA settings are %v", c)
		}
		s.ctl("cluster", "update", "--external-ca", "").expect(t, command.ExitOK, clusterID)
		if got := s.clusterNow().Spec.CaConfig.ExternalCas; len(got) != 0 {
			t.Errorf("external CAs are %v, want none", got)
		}
		s.ctl("cluster", "update", "--rotate-join-token", "worker").expect(t, command.ExitOK, clusterID)
		s.ctl("cluster", "join-token", "-q", "worker").expect(t, command.ExitOK, "SWMTKN-new\n")
		s.ctl("cluster", "update", "--taskhistory", "3").expect(t, command.ExitError, "no changes detected")
		for range 2 {
			s.ctl("cluster", "update", "--local-data", "hold").expect(t, command.ExitOK, clusterID)
		}
		s.ctl("cluster", "update", "nowhere", "--taskhistory", "4").expect(t, command.ExitNotFound, `cluster "nowhere" not found`)
	})
}

func TestAutolockPrintsUnlockKey(t *testing.T) {
	bubble(t, 1, 0, func(t *testing.T, s *swarm) {
		s.ctl("cluster", "unlock-key").expect(t, command.ExitError, "autolock is disabled; enable it with 'swarmctl cluster update --autolock'")
		r := s.ctl("cluster", "update", "--autolock")
		const first = goodKey
		r.expect(t, command.ExitOK, clusterID+"\nUnlock key: "+first+"\n", "Store this key safely")
		s.ctl("cluster", "update", "--autolock").expect(t, command.ExitError, "no changes detected")
		if r := s.ctl("cluster", "unlock-key", "-q"); r.out != first+"\n" || r.errs != "" {
			t.Errorf("got %q and %q, want the key alone", r.out, r.errs)
		}
		const second = wrongKey
		if r := s.ctl("cluster", "unlock-key", "-q", "--rotate"); r.out != second+"\n" {
			t.Errorf("got %q, want a new key", r.out)
		}
		s.ctl("cluster", "update", "--rotate-unlock-key").expect(t, command.ExitOK, clusterID+"\nUnlock key: SWMKEY-1-Ag")
		s.ctl("cluster", "update", "--autolock=false").expect(t, command.ExitOK, clusterID+"\n")
		if s.clusterNow().Spec.EncryptionConfig.AutoLockManagers {
			t.Error("autolock is still enabled")
		}
	})
}

func TestUnlockReadsStdinAndWaits(t *testing.T) {
	bubble(t, 1, 0, func(t *testing.T, s *swarm) {
		s.with(t.Context(), goodKey, "cluster", "unlock").expect(t, command.ExitError, "this node is not locked")
		s.locked(func() { s.node.State = skep.StatusResponse_LOCKED })
		for typed, want := range map[string]string{
			"\n":         "no unlock key was given",
			"SWMTKN-1-a": "invalid unlock key: this is a join token",
			"SWMKEY-1-a": "it may have been cut off",
			wrongKey:     "the key does not fit",
		} {
			s.with(t.Context(), typed, "cluster", "unlock").expect(t, command.ExitError, want)
		}
		r := s.with(t.Context(), "", "cluster", "unlock", goodKey)
		r.expect(t, command.ExitError, "do not pass the key as an argument")
		if strings.Contains(r.errs, goodKey) {
			t.Errorf("output echoes the key: %s", r.errs)
		}
		start := time.Now()
		r = s.with(t.Context(), "Unlock key: "+goodKey+"\n", "cluster", "unlock")
		r.expect(t, command.ExitOK, "manager: reads its log\n", "manager: unlocked\n")
		if waited := time.Since(start); waited != 2*time.Second || r.out != "" {
			t.Errorf("returned after %s with %q, want 2s and nothing", waited, r.out)
		}
	})
}

func TestRotateCAReportsProgress(t *testing.T) {
	bubble(t, 1, 2, func(t *testing.T, s *swarm) {
		s.after(1*time.Second, func() { s.converge("m1") })
		s.after(2*time.Second, func() { s.converge("w1") })
		s.after(3*time.Second, func() { s.editNode("w2", func(n *api.Node) { n.Status.State = api.NodeStatus_DOWN }) })
		s.after(4*time.Second, func() { s.locked(func() { s.err = noLeader() }) })
		s.after(5*time.Second, func() { s.locked(func() { s.err = nil }) })
		s.after(6*time.Second, func() { s.editNode("w2", func(n *api.Node) { n.Status.State = api.NodeStatus_READY }) })
		s.after(17*time.Second, func() { s.converge("w2") })
		s.after(18*time.Second, s.adopt)
		start := time.Now()
		r := s.ctl("cluster", "rotate-ca")
		r.expect(t, command.ExitOK, s.clusterNow().RootCa.CaCertHash+"\n",
			": 0/3 nodes rotated\n", ": 1/3 nodes", ": 2/3 nodes rotated\n",
			": 2/3 nodes rotated; waiting for host-w2 (it is down); timeout in ",
			"waiting for a manager: no manager leads", ": 2/3 nodes",
			// No blocking reason remains, but there has been no progress for ten seconds.
			": 2/3 nodes rotated; waiting for host-w2; timeout in ",
			": 3/3 nodes", "all nodes rotated\n")
		if waited := time.Since(start); waited < 18*time.Second || waited > 19*time.Second {
			t.Errorf("returned after %s, want 18s", waited)
		}
	})
}

func TestRotateCATimeout(t *testing.T) {
	bubble(t, 1, 2, func(t *testing.T, s *swarm) {
		s.ctl("cluster", "rotate-ca", "--timeout", "12s").expect(t, command.ExitTimeout,
			"Error: timed out after 12s waiting for the root CA rotation: 0/3 nodes rotated; waiting for host-m1, host-w1, host-w2\nThe operation continues, see 'swarmctl cluster health'.")
		target := ca.HashOf(s.clusterNow().RootCa.RootRotation.CaCert)
		if r := s.ctl("cluster", "rotate-ca", "--cancel"); r.status != command.ExitOK || r.out != ca.HashOf([]byte("OLD"))+"\n" {
			t.Errorf("exit status %d, got %q, want the digest of the old root", r.status, r.out+r.errs)
		}
		s.ctl("cluster", "rotate-ca", "--cancel").expect(t, command.ExitError, "nothing to cancel")
		r := s.ctl("cluster", "rotate-ca", "--detach")
		if now := ca.HashOf(s.clusterNow().RootCa.RootRotation.CaCert); r.status != command.ExitOK || r.out != now+"\n" || now == target {
			t.Errorf("exit status %d, got %q, want the digest of another new root at once", r.status, r.out)
		}
	})
}

func TestRotateCASupersededOrCancelled(t *testing.T) {
	bubble(t, 1, 2, func(t *testing.T, s *swarm) {
		s.after(2*time.Second, func() { s.editCluster(func(c *api.Cluster) { c.RootCa.RootRotation.CaCert = newRoot(t) }) })
		s.ctl("cluster", "rotate-ca").expect(t, command.ExitFailed, "superseded by a rotation to root certificate sha256:")
		s.after(2*time.Second, func() { s.editCluster(func(c *api.Cluster) { c.RootCa.RootRotation = nil }) })
		s.ctl("cluster", "rotate-ca").expect(t, command.ExitFailed, "the rotation was cancelled: the root certificate is still "+ca.HashOf([]byte("OLD")))
	})
}

func TestRotateCAToGivenRoot(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	cert, key := filepath.Join(dir, "c"), filepath.Join(dir, "k")
	bundle := newRoot(t)
	for file, content := range map[string][]byte{cert: bundle, key: []byte("KEY")} {
		if err := os.WriteFile(file, content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	synctest.Test(t, func(t *testing.T) {
		s := newSwarm(t, 1, 0)
		s.ctl("cluster", "rotate-ca", "-d", "--ca-cert", cert, "--ca-key", key).expect(t, command.ExitOK, ca.HashOf(bundle)+"\n")
		if r := s.clusterNow().RootCa.RootRotation; string(r.CaKey) != "KEY" {
			t.Errorf("the rotation is %v, want the key that was given", r)
		}
		s.ctl("cluster", "rotate-ca", "-d", "--ca-cert", cert, "--external-ca", "protocol=cfssl,url=https://a/b").
			expect(t, command.ExitOK, ca.HashOf(bundle)+"\n")
		if got := s.clusterNow().Spec.CaConfig.ExternalCas; len(got) != 1 || got[0].Url != "https://a/b" {
			t.Errorf("external CAs are %v, want the one that was given", got)
		}
		s.ctl("cluster", "rotate-ca", "--ca-key", key).expect(t, command.ExitError, "--ca-key requires --ca-cert")
		s.ctl("cluster", "rotate-ca", "--external-ca", "protocol=cfssl,url=https://a/b").
			expect(t, command.ExitError, "--external-ca requires --ca-cert")
		s.ctl("cluster", "rotate-ca", "--cancel", "--ca-cert", cert).expect(t, command.ExitError, "--cancel cannot be combined")
		s.ctl("cluster", "rotate-ca", "--ca-cert", filepath.Join(dir, "none")).expect(t, command.ExitError, "--ca-cert: open ")
	})
}

func TestWorkerLeave(t *testing.T) {
	bubble(t, 1, 0, func(t *testing.T, s *swarm) {
		s.locked(func() { s.node.NodeId, s.node.Manager, s.node.Leader, s.node.Addr = "w1", false, false, "" })
		r := s.ctl("cluster", "leave")
		r.expect(t, command.ExitOK, "This node has left the swarm.\n",
			"leave: stops its tasks\n", "leave: leaves the other managers\n", "leave: removes what is on disk\n")
		if len(s.left) != 1 || s.left[0].Force {
			t.Errorf("received %v, want one request without force", s.left)
		}
	})
}

func TestManagerLeaveRequiresForce(t *testing.T) {
	bubble(t, 3, 0, func(t *testing.T, s *swarm) {
		s.with(t.Context(), "y\n", "cluster", "leave").expect(t, command.ExitError,
			"Error: this node is a manager: the remaining 2 could not tolerate a failure.\nDemote it first with 'swarmctl node demote m1', or use --force.\n")
		if len(s.left) != 0 {
			t.Errorf("unexpected leave requests: %v", s.left)
		}
		s.ctl("cluster", "leave", "--force").expect(t, command.ExitOK, "This node has left the swarm.")
	})
}

func TestLastManagerLeave(t *testing.T) {
	bubble(t, 1, 0, func(t *testing.T, s *swarm) {
		s.ctl("cluster", "leave").expect(t, command.ExitError, "it is the only one. Leaving destroys the swarm", "\nUse --force to leave anyway.\n")
	})
}

func TestLeaveInterrupted(t *testing.T) {
	bubble(t, 1, 0, func(t *testing.T, s *swarm) {
		ctx, cancel := context.WithTimeout(t.Context(), 1500*time.Millisecond)
		defer cancel()
		s.with(ctx, "", "cluster", "leave", "--force").expect(t, command.ExitInterrupted, "interrupted; the node is still leaving")
	})
}

func TestRaftTicksAreClamped(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSwarm(t, 1, 0)
		for _, c := range []struct{ heartbeat, election, want string }{
			{"0", "0", "heartbeat 1, election 10.\n"},
			{"1", "3", "heartbeat 1, election 10 (clamped from 1 and 3)"},
			{"9", "25", "heartbeat 3, election 25 (clamped from 9 and 25)"},
			{"1", "4294967295", "heartbeat 1, election 250 (clamped from 1 and 4294967295)"},
		} {
			s.ctl("cluster", "update", "--heartbeat-tick", c.heartbeat, "--election-tick", c.election).expect(t, command.ExitOK, c.want)
		}
	})
}
