package engines

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"
)

// mixedVersions returns the installed Docker, followed by those in $SKEP_ENGINES.
func mixedVersions() []string {
	return append([]string{""}, filepath.SplitList(os.Getenv("SKEP_ENGINES"))...)
}

func TestTakeoverThreeManagers(t *testing.T) {
	t.Parallel()
	s := newTakeoverSwarm(t, 3, 1, mixedVersions()...)
	s.first.run("for i in $(seq 11); do head -c 450000 /dev/urandom | docker config create big$i -; done")
	// Docker keeps 500 entries before a snapshot.
	s.first.run("docker swarm update --snapshot-interval 300")
	for i := range 600 {
		if err := s.first.createConfig(s.first.Socket, fmt.Sprint("filler", i)); err != nil {
			t.Fatal(err)
		}
	}
	s.first.run("docker swarm update --autolock")
	s.first.until("find "+s.first.dir+"/data/swarm/raft -name '*.snap' -size +4M", "snap")
	s.roundTrip()
	for _, h := range s.managers {
		h.run("cat "+h.dir+"/swarmd.log", "installed a raft snapshot")
		h.run("cat "+h.dir+"/data/swarm/certificates/swarm-node.key", "ENCRYPTED")
	}
	// The others rejoin through the first engine, so they must not act on their promotion before it listens.
	listening := s.first.lastLogged("Listening for connections")
	for _, h := range s.managers[1:] {
		if promoted := h.lastLogged("forced certificate renewal.*swarm-worker"); promoted.Before(listening) {
			t.Errorf("%s acted on its promotion at %v, before %s listened at %v", h.Name, promoted, s.first.Name, listening)
		}
	}
}

// lastLogged returns the time of the last line of dockerd's log that matches pattern.
func (h *shellHost) lastLogged(pattern string) time.Time {
	h.t.Helper()
	return must(time.Parse(time.RFC3339Nano, h.run("grep '"+pattern+"' "+h.log()+` | tail -n 1 | cut -d '"' -f 2`, ".")))
}
