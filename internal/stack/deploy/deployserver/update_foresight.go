package deployserver

import (
	"cmp"
	"path"
	"regexp"
	"slices"
	"strings"

	"skep/api"
	"skep/api/skep"
	"skep/internal/backup/coverage"
	"skep/internal/service/depends"
	"skep/internal/sites/site"
	"skep/internal/sites/sitehold"
	"skep/internal/stack/deploy"
	"skep/internal/stack/lookup"
	"skep/internal/state"
	"skep/store"
	"skep/store/revision"
)

// This file predicts, before an unattended update begins, why the update could not restore its data after a failure.

// LastingObstacle says which property of a stack would keep a failed update of the named services from restoring the data,
// or returns "". For example, a service of another stack writes to the same volume, and a restore would lose those writes.
//
// The role of a service depends on its open ports. A real update measures the ports. This prediction uses the ports that the
// last deploy has recorded, and makes the favourable assumption about the other services.
func LastingObstacle(s *store.Snapshot, stack string, updated []string) string {
	before, err := deployedStack(s, stack, revision.Newest(revision.List(s, stack)).GetNumber())
	if err != nil || !coverage.HasData(s, stack) { // without a revision, no update starts
		return ""
	}
	last := &skep.StackDeploy{}
	if deploys := lookup.FileDeploysOf(s, stack); len(deploys) > 0 {
		last = deploys[len(deploys)-1]
	}
	draft := &skep.StackDeploy{Stack: stack, Listening: last.Listening}
	if slices.ContainsFunc(before.Specs(), state.IsProject) {
		draft.Sites = sitesOf(s, stack)
	}
	draft.Unattended = &skep.UnattendedDeploy{Updated: updated, Sites: draft.Sites}
	for _, spec := range before.Specs() {
		name := spec.Annotations.Name
		draft.Services = append(draft.Services, &skep.DeployedService{Name: name, UsualPorts: deploy.ServiceOf(last, name).GetUsualPorts()})
	}
	members := membersOf(s, draft, before)
	for i, m := range members {
		if !slices.Contains(last.Listening, m.name) {
			members[i].mayListen = false
			members[i].database = m.dumps && !slices.Contains(last.Portless, m.name)
		}
	}
	u := &skep.UnattendedUpdate{Stack: stack, Draft: draft}
	assignRoles(u, members)
	if u.ReturnObstacle != "" {
		return u.ReturnObstacle
	}
	judged := judgedServices(u)
	if ways := sitehold.LastingWaysIn(s, judged, draft.Unattended.Deferred); len(ways) > 0 {
		return ways[0]
	}
	return cmp.Or(otherWriter(s, u, judged), gapInBackup(s, stack, judged))
}

// gapInBackup names data of the judged services that the backups of a stack leave out, or returns "".
func gapInBackup(s *store.Snapshot, stack string, judged []string) string {
	isJudged := func(name string) bool { return slices.Contains(judged, name) }
	for _, i := range coverage.Items(s) {
		if !slices.ContainsFunc(i.Services, isJudged) {
			continue
		}
		if i.Off {
			return "the backup lacks " + coverage.Title(i.Name)
		}
		if i.CoveredBy != nil && mayOmitDatabase(s, stack, i.CoveredBy.Command.Service) {
			return "service " + store.NameOf(i.CoveredBy.Command.Service) + " may have a second database, which its dump would omit"
		}
	}
	written := sourcesOfServices(s, judged)
	for _, i := range coverage.Unsaved(s) {
		if slices.ContainsFunc(i.Services, isJudged) && slices.Contains(written, i.Name) {
			return "the backup lacks " + coverage.Title(i.Name)
		}
	}
	return ""
}

var (
	allDatabases = regexp.MustCompile(`\bpg_dumpall\b|--all-databases\b|\b(mysqldump|mariadb-dump)\b[^|;&]*[\s"']-A\b`)
	// mongoDatabase matches what may name a database: an option, the path of a URI, or a URI in a file or a variable.
	mongoDatabase = regexp.MustCompile(`[\s"']-d|--db\b|://[^/\s]*/[\w$]|--config\b|--uri\W+\$|\$\{?\w*UR[IL]`)
)

// dumpsWholeServer reports whether a backup command dumps every database.
func dumpsWholeServer(command string) bool {
	if _, arguments, isMongo := strings.Cut(command, "mongodump"); isMongo {
		return !mongoDatabase.MatchString(arguments)
	}
	return allDatabases.MatchString(command)
}

// mayOmitDatabase reports whether a server with a dump of one database shows a sign of another: it has init scripts, or
// serves the sites of several applications.
func mayOmitDatabase(s *store.Snapshot, stack string, server *api.Service) bool {
	if dumpsWholeServer(server.Spec.Annotations.Labels[state.BackupCommandLabel]) {
		return false
	}
	order, applications := depends.Of(s, stack), map[string]bool{}
	for _, v := range lookup.ServicesOf(s, stack) {
		calls := func(network string) bool { return site.Calls(s, v, server, network) }
		isDependency := func(d *skep.StackDependency) bool { return d.Service == store.NameOf(server) }
		isClient := slices.ContainsFunc(order[store.NameOf(v)], isDependency) || slices.ContainsFunc(site.Networks(s, server), calls)
		if isClient && hasRoute(v.Spec) {
			applications[imageOf(v.Spec.Task)] = true
		}
	}
	return len(applications) > 1 || hasInitScripts(server.Spec.Task.GetContainer())
}

func hasInitScripts(c *api.ContainerSpec) bool {
	const folder = "/docker-entrypoint-initdb.d" // in the images of Postgres, MariaDB, MySQL and MongoDB
	var targets []string
	for _, m := range c.GetMounts() {
		targets = append(targets, path.Clean(m.Target))
	}
	for _, config := range c.GetConfigs() {
		targets = append(targets, config.GetFile().GetName())
	}
	return slices.ContainsFunc(targets, func(target string) bool { return target == folder || path.Dir(target) == folder })
}
