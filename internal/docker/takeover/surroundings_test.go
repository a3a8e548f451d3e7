package takeover

import (
	"slices"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
)

func count(findings []string, text string) int {
	return len(slices.DeleteFunc(slices.Clone(findings), func(f string) bool { return !strings.Contains(f, text) }))
}

func TestSnapshotDefectBlocks(t *testing.T) {
	for version, blocked := range map[string]bool{
		"28.1.1": false, "29.0.4": false, "29.5.0": false, "29.10.0": false, "30.1.0": false,
		"29.1.0": true, "29.1.0-rc.1": true, "29.2.1": true, "29.4.3": true, "29.4.3+dfsg1": true,
	} {
		// The affected manager is not the one on which the check runs.
		other := `nodes { id: "f" role: MANAGER status { state: READY } spec { desired_role: MANAGER }
			description { hostname: "two" engine { engine_version: "` + version + `"
			plugins { type: "Network" name: "overlay" } } } } services`
		r, err := check(parse(t, "services", other), site{engineID: "e"})
		if err != nil || (len(r.Blockers) > 0) != blocked || count(r.Blockers, "upgrade it to 29.5") != len(r.Blockers) {
			t.Errorf("%s: got %q, %v; want blocked = %t", version, r.Blockers, err, blocked)
		}
	}
}

func TestAuthorizationPluginsBlock(t *testing.T) {
	const overlay = `plugins { type: "Network" name: "overlay" }`
	const plugin = overlay + ` plugins { type: "Authorization" name: "opa" }`
	const finding = "authorization plugins of manager one (opa)"
	worker := `nodes { id: "w" description { engine { ` + plugin + ` } } } services`
	for name, c := range map[string]struct {
		oldNew             []string
		site               site
		blockers, warnings int
	}{
		"none":             {nil, site{engineID: "e"}, 0, 0},
		"on this manager":  {nil, site{engineID: "e", authorization: []string{"opa"}}, 1, 0},
		"on another":       {[]string{overlay, plugin}, site{engineID: "other"}, 1, 0},
		"overridden":       {[]string{overlay, plugin}, site{engineID: "other", ignoreAuthorization: true}, 0, 1},
		"on a worker":      {[]string{"services", worker}, site{engineID: "e"}, 0, 0},
		"recently removed": {[]string{overlay, plugin}, site{engineID: "e"}, 0, 0},
	} {
		r, err := check(parse(t, c.oldNew...), c.site)
		if err != nil || len(r.Blockers) != c.blockers || count(r.Blockers, finding) != c.blockers ||
			count(r.Warnings, finding) != c.warnings {
			t.Errorf("%s: got %+v, %v", name, r, err)
		}
	}
}

func TestPlainContainersWithTheSocket(t *testing.T) {
	with := func(name, source string, labels map[string]string) container.Summary {
		return container.Summary{Names: []string{"/" + name}, Labels: labels,
			Mounts: []container.MountPoint{{Type: mount.TypeBind, Source: source, Destination: "/s"}}}
	}
	ofTask := map[string]string{"com.docker.swarm.task.id": "t"}
	var r Report
	r.checkContainers([]container.Summary{
		with("traefik", "/var/run/docker.sock", nil),
		with("custom", "/srv/engine.sock", ofTask), // inherited from an image that was committed from a task
		with("web.1.t", "/run/docker.sock", ofTask),
		with("moved", skepSocket, nil),
		with("data", "/srv", nil),
	}, "/srv/engine.sock")
	if count(r.Warnings, "container traefik ") != 1 || count(r.Warnings, "container custom ") != 1 ||
		count(r.Warnings, "-v /run/skep/docker.sock:/s") != 2 || len(r.Warnings) != 2 {
		t.Errorf("got %q, want warnings with a remedy for traefik and custom", r.Warnings)
	}
}
