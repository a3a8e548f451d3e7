package restore_test

import (
	"cmp"
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"skep/api"
	"skep/api/skep"
	"skep/internal/backup/backuptest"
	"skep/internal/backup/restore"
	"skep/internal/data/claims"
	"skep/internal/state"
	"skep/model"
)

type (
	swarm   = *backuptest.Swarm
	request = skep.PlanVolumeRestoresRequest
)

// snapshotsOf parses words such as "data@a" and "data@a:OUTPUT". Their IDs are s0, s1 and so on, and they are a
// minute apart. The word "-" lets a day pass.
func snapshotsOf(text string) (snapshots []*skep.BackupSnapshot) {
	at := time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC)
	for word := range strings.FieldsSeq(text) {
		if at = at.Add(time.Minute); word == "-" {
			at = at.Add(24 * time.Hour)
			continue
		}
		id, method, _ := strings.Cut(word, ":")
		name, node, _ := strings.Cut(id, "@")
		if strings.HasPrefix(name, "/") {
			id = claims.DataID(&skep.VolumeClaim{NodeId: node, Volume: name})
		}
		snapshots = append(snapshots, &skep.BackupSnapshot{
			Id: fmt.Sprint("s", len(snapshots)), Time: timestamppb.New(at), DataId: id, Name: name, Hostname: node,
			Method: skep.BackupMethod(skep.BackupMethod_value["BACKUP_METHOD_"+cmp.Or(method, "PAUSED")]),
		})
	}
	return snapshots
}

func TestPlan(t *testing.T) {
	t.Parallel()
	loseA := func(s swarm) { s.Lose("a") }
	failOver := func(s swarm) { s.Lose("a"); s.FailOver("a", "b") }
	loseTwice := func(s swarm) { failOver(s); s.Lose("b") }
	restoreData := func(s swarm) {
		failOver(s)
		s.EditClaims(func(c *skep.VolumeClaim) {
			if c.Volume == "data" {
				c.DataId, c.Restored = "data@a", c.NodeId == "a"
			}
		})
	}
	// split is the state after a restore of only a part of a group.
	split := func(s swarm) {
		s.EditClaims(func(c *skep.VolumeClaim) {
			if c.Volume == "log" {
				c.NodeId, c.Hostname = "b", "b"
			}
		})
	}
	splitAndLose := func(s swarm) { split(s); loseA(s) }
	availability := func(id string, a api.NodeSpec_Availability) func(swarm) {
		return func(s swarm) { s.EditNode(id, func(n *api.Node) { n.Spec.Availability = a }) }
	}
	// memory loses a, and has each service reserve 4 GiB.
	memory := func(b, c int64) func(swarm) {
		return func(s swarm) {
			loseA(s)
			s.SetMemory("b", b)
			s.SetMemory("c", c)
			s.Reserve(4)
		}
	}
	const inProject = " " + state.ComposeLabel + "=true " + model.StackLabel + "=shop"
	const dumped = "db a data log skep.backup.command=dump"
	data, all := &request{Name: "data"}, &request{}
	for name, c := range map[string]struct {
		services  string // or "db a data"
		arrange   func(swarm)
		snapshots string
		request   *request
		// want lists the restores, and says is a part of the obstacles and warnings, which are otherwise empty.
		want, says string
	}{
		"the latest":               {snapshots: "data@a data@a", request: data, want: "a: data=s1"},
		"no backup":                {snapshots: "log@a", request: data, says: "no good backup"},
		"not an inconsistent one":  {snapshots: "data@a data@a:INCONSISTENT", request: data, want: "a: data=s0", says: "add --snapshot s1"},
		"by ID":                    {snapshots: "data@a:INCONSISTENT data@a", request: &request{Name: "data", Snapshot: "s0"}, want: "a: data=s0", says: "may be inconsistent"},
		"an ID of another volume":  {snapshots: "log@a data@a", request: &request{Name: "data", Snapshot: "s0"}, says: "0 snapshots"},
		"an ambiguous ID":          {snapshots: "data@a data@a", request: &request{Name: "data", Snapshot: "s"}, says: "2 snapshots"},
		"the output of a command":  {snapshots: "data@a:OUTPUT", request: data, says: "add --as data_output"},
		"an output at a path":      {snapshots: "data@a:OUTPUT", request: &request{Name: "data", As: "/dump"}, want: "a: /dump=s0", says: "will be a file"},
		"the state":                {request: &request{Name: "@swarm"}, says: "swarmd restore"},
		"of an earlier swarm":      {snapshots: "data@old", request: data, want: "a: data=s0", says: "of other data"},
		"earlier and present data": {snapshots: "data@old data@a", request: data, says: "may have replaced other data: choose one with --snapshot"},
		"earlier and lost data":    {arrange: loseA, snapshots: "data@old data@a", request: all, want: "b: data=s1"},
		"before the deploy":        {snapshots: "new@old", request: &request{Name: "new"}, want: "b: new=s0", says: "no service has"},

		"after a failover":                {arrange: failOver, snapshots: "data@a data@b", request: data, want: "b: data=s0", says: "of other data"},
		"all after a failover":            {arrange: failOver, snapshots: "data@a data@b", request: all, says: "db.1 has started on node b without"},
		"after two failovers":             {arrange: func(s swarm) { failOver(s); s.FailOver("b", "c") }, snapshots: "data@a data@b data@c", request: data, want: "c: data=s0", says: "of other data"},
		"after a return":                  {arrange: func(s swarm) { s.FailOver("a", "b"); s.FailOver("b", "a") }, snapshots: "data@a data@b data@a", request: data, want: "a: data=s2"},
		"a failover names the other data": {arrange: failOver, snapshots: "data@a data@b", request: data, want: "b: data=s0", says: "whose latest snapshot is s1"},
		"lost twice":                      {arrange: loseTwice, snapshots: "data@a data@b", request: data, says: "lost its data twice: choose one with --snapshot"},
		"all, lost twice":                 {arrange: loseTwice, snapshots: "data@a data@b", request: all, says: "choose one with --snapshot"},
		"lost twice, saved once":          {arrange: loseTwice, snapshots: "data@a", request: all, want: "c: data=s0", says: "of other data"},
		"a group's first data": {services: "db a data log", arrange: loseTwice, snapshots: "data@a log@a - data@b log@b",
			request: &request{Name: "data", Snapshot: "s0"}, want: "c: data=s0 log=s1", says: "of other data"},
		"a group's second data": {services: "db a data log", arrange: loseTwice, snapshots: "data@a log@a - data@b log@b",
			request: &request{Name: "data", Snapshot: "s2"}, want: "c: data=s2 log=s3"},
		"a group of which a part was restored": {services: "db a data log", arrange: restoreData, snapshots: "data@a log@a - data@b log@b",
			request: &request{Name: "data", Snapshot: "s0", To: "c"}, want: "c: data=s0 log=s1", says: "of other data"},
		"data before the record's": {arrange: failOver, snapshots: "data@old data@a data@b", request: data, says: "choose one with --snapshot"},

		"only unknown data": {snapshots: "data@old data@older", request: data, says: "no record of any"},
		"replicas with different claims": {services: "db a,b data", arrange: func(s swarm) {
			s.EditClaims(func(c *skep.VolumeClaim) { c.DataId, c.NodeId, c.Hostname = c.VolumeId, "a", "a" })
		}, snapshots: "data@a data@b", request: data, says: "replicas with different data"},

		"at home without swarmd":       {services: "db plain data", snapshots: "data@plain", request: data, says: "fix that problem"},
		"a suitable node without room": {services: "db a data node.hostname==c", arrange: memory(1, 2), snapshots: "data@a", request: all, want: "c: data=s0", says: "make room"},
		"nothing is lost":              {snapshots: "data@a", request: all},
		"the emptiest node":            {services: "db a data; web b files", arrange: loseA, snapshots: "data@a", request: all, want: "c: data=s0"},
		"the machine of the project": {services: "db a data" + inProject + "; web c" + inProject, arrange: loseA, snapshots: "data@a",
			request: all, want: "c: data=s0"},
		"one machine for a project": {services: "db a data" + inProject + "; cache a log" + inProject, arrange: loseA, snapshots: "data@a log@a",
			request: all, want: "b: data=s0; b: log=s1"},
		"a service that uses its host": {services: "db a data" + inProject + "; web a /srv/media:ro" + inProject, arrange: loseA, snapshots: "data@a",
			request: all, want: "b: data=s0", says: "web comes along, and will use /srv/media on node b"},
		"constraints":           {services: "db a data node.hostname==c", arrange: loseA, snapshots: "data@a", request: all, want: "c: data=s0"},
		"no node suits":         {services: "db a data node.hostname==a", arrange: loseA, snapshots: "data@a", request: all, want: "b: data=s0", says: "db will wait"},
		"an unsuited node":      {services: "db a data node.hostname==a", snapshots: "data@a", request: &request{Name: "data", To: "b"}, says: "does not suit"},
		"a drained node":        {arrange: availability("b", api.NodeSpec_DRAIN), snapshots: "data@a", request: &request{Name: "data", To: "b"}, says: "takes no new tasks"},
		"in place, paused":      {arrange: availability("a", api.NodeSpec_PAUSE), snapshots: "data@a", request: data, says: "would stop and not start again"},
		"in place, drained":     {arrange: availability("a", api.NodeSpec_DRAIN), snapshots: "data@a", request: data, want: "a: data=s0", says: "will wait until it is active"},
		"a node without swarmd": {snapshots: "data@a", request: &request{Name: "data", To: "plain"}, says: "not a Docker Engine with swarmd"},
		"no node is left":       {arrange: func(s swarm) { s.Lose("a", "b", "c") }, snapshots: "data@a", request: all, says: "no node can take it"},
		"pinned":                {services: "web a /p skep.backup.paths=/p node.id==a", arrange: loseA, snapshots: "/p@a", request: all, want: "b: /p=s0"},

		"the node with room":      {arrange: memory(1, 16), snapshots: "data@a", request: all, want: "c: data=s0"},
		"room for the whole plan": {services: "db a data; web a files; mail c spool", arrange: memory(4, 16), snapshots: "data@a files@a", request: all, want: "b: data=s0; c: files=s1"},
		"no node has room":        {arrange: memory(1, 2), snapshots: "data@a", request: all, want: "b: data=s0", says: "will wait until you make room"},
		"a node without room":     {arrange: memory(1, 16), snapshots: "data@a", request: &request{Name: "data", To: "b"}, says: "node b has no room"},

		"a group in place":      {services: "db a data log", snapshots: "data@a log@a", request: data, want: "a: data=s0", says: "log stays as it is"},
		"a group comes along":   {services: "db a data log", snapshots: "data@a log@a - data@a log@a", request: &request{Name: "data", Snapshot: "s0", To: "b"}, want: "b: data=s0 log=s1"},
		"a group cannot":        {services: "db a data log", snapshots: "data@a", request: &request{Name: "data", To: "b"}, says: "log must come along"},
		"a part of a group":     {services: "db a data log", arrange: loseA, snapshots: "data@a", request: all, want: "b: data=s0", says: "log of node a is not restored"},
		"the rest of a group":   {services: "db a data log", arrange: splitAndLose, snapshots: "data@a", request: all, want: "b: data=s0"},
		"away from the rest":    {services: "db a data log", arrange: splitAndLose, snapshots: "data@a", request: &request{Name: "data", To: "c"}, says: "also need volume log of node b"},
		"in place, apart":       {services: "db a data log", arrange: split, snapshots: "data@a", request: data, says: "also need volume log of node b"},
		"a group from two runs": {services: "db a data log", arrange: loseA, snapshots: "data@a log@a - data@a", request: all, want: "b: data=s2 log=s1", says: "may not match"},
		"a part that is off":    {services: "db a data; cache a tmp data skep.backup=off", arrange: loseA, snapshots: "data@a", request: all, want: "b: data=s0 tmp=", says: "tmp starts empty"},
		"all with an output":    {arrange: loseA, snapshots: "data@a:OUTPUT", request: all, says: "to get it as a file, run 'swarmctl volume restore data --as data_output'"},

		"an excluded volume": {services: "db a data tmp skep.backup.exclude=tmp", arrange: loseA, snapshots: "data@a", request: all, want: "b: data=s0 tmp=", says: "tmp starts empty"},
		"an excluded folder": {services: "db a data /m skep.backup.exclude=/m", arrange: loseA, snapshots: "data@a", request: data, want: "b: data=s0", says: "on node b, and run 'swarmctl volume release /m --node a'"},
		"away from a folder": {services: "db a data /m skep.backup.exclude=/m", snapshots: "data@a", request: &request{Name: "data", To: "b"}, want: "b: data=s0", says: "release /m"},
		"an unlisted folder": {services: "db a /m skep.backup.paths= node.id==a", arrange: loseA, request: all, says: "--node a && swarmctl service update db --constraint-rm"},
		"a system path":      {services: "db a data /etc/localtime", arrange: loseA, snapshots: "data@a", request: all, want: "b: data=s0"},
		"files since a stop": {services: dumped, arrange: loseA, snapshots: "data@a-output:OUTPUT - data@a log@a", request: all, want: "b: data=s1 log=s2"},

		"a covered volume":                   {services: dumped, snapshots: "data@a data@a-output:OUTPUT", request: data, says: "the files of volume data is s0"},
		"a covered volume, beside":           {services: dumped, snapshots: "data@a-output:OUTPUT", request: &request{Name: "data", As: "copy"}, want: "a: copy=s0"},
		"a second covered volume":            {services: dumped, snapshots: "log@a data@a-output:OUTPUT", request: &request{Name: "log"}, says: "restore data --as data_output"},
		"all with covered volumes":           {services: dumped, arrange: loseA, snapshots: "data@a-output:OUTPUT", request: all, says: "log is covered by"},
		"an output of 0.4.0 by its new name": {services: dumped, snapshots: "data@a:OUTPUT", request: &request{Name: "output:db", As: "copy"}, want: "b: copy=s0"},
		"the output from before a failover": {services: dumped, arrange: failOver, snapshots: "data@a-output:OUTPUT data@b-output:OUTPUT",
			request: &request{Name: "data", As: "copy"}, want: "b: copy=s0"},

		"beside":              {snapshots: "data@a", request: &request{Name: "data", As: "copy"}, want: "a: copy=s0"},
		"beside, a used name": {services: "db a data; web b files", snapshots: "data@a", request: &request{Name: "data", As: "files"}, says: "exists already"},
		"beside, in a folder": {services: "web a data /p skep.backup.paths=/p", snapshots: "data@a", request: &request{Name: "data", As: "/p/x"}, says: "exists already"},
		"beside, a bad name":  {snapshots: "data@a", request: &request{Name: "data", As: "../x"}, says: "must be the name"},

		"replicas":              {services: "db a,b data", snapshots: "data@a data@b", request: data, says: "several nodes"},
		"a replica by node":     {services: "db a,b data", snapshots: "data@a data@b", request: &request{Name: "data", To: "a"}, want: "a: data=s0"},
		"a replica by snapshot": {services: "db a,b data", snapshots: "data@a data@b", request: &request{Name: "data", Snapshot: "s1"}, want: "b: data=s1"},
		"the lost replica":      {services: "db a,b data", arrange: loseA, snapshots: "data@a data@b", request: data, want: "c: data=s0"},
		"onto another replica":  {services: "db a,b data", arrange: loseA, snapshots: "data@a data@b", request: &request{Name: "data", To: "b"}, says: "has its own"},
		"a node per replica":    {services: "db a,b data", arrange: func(s swarm) { s.Lose("a", "b") }, snapshots: "data@a data@b", request: all, want: "c: data=s0", says: "no node can take it"},
		"not another replica's": {services: "db a,b data", arrange: func(s swarm) { s.FailOver("b", "c"); s.Lose("a") }, snapshots: "data@b", request: data, says: "no good backup"},
		"two replicas in one volume": {services: "db a,b data", arrange: func(s swarm) { s.FailOver("b", "a") }, snapshots: "data@b data@a",
			request: data, says: "replicas has left its data: choose one with --snapshot"},
		"a replica by what it left": {services: "db a,b data", arrange: func(s swarm) { s.FailOver("b", "c"); s.Lose("a") }, snapshots: "data@a data@b",
			request: &request{Name: "data", Snapshot: "s1"}, want: "c: data=s1", says: "of other data"},
	} {
		s := backuptest.New(t, cmp.Or(c.services, "db a data"))
		if c.arrange != nil {
			c.arrange(s)
		}
		plan := restore.Plan(s.Store.Read(), snapshotsOf(c.snapshots), noManifest, c.request)
		plan.Warnings = append(plan.Warnings, restore.Apart(s.Store.Read(), plan.Restores, noManifest)...)
		expectPlan(t, name, plan, c.want, c.says)
	}
}

func TestDataThatWasFirstSavedAfterAFailoverIsNoDefault(t *testing.T) {
	t.Parallel()
	s, snapshots := backuptest.New(t, "db a data"), snapshotsOf("data@b data@a")
	s.FailOver("a", "b")
	for i, snapshot := range snapshots {
		snapshot.Time = timestamppb.New(time.Now().AddDate(0, 0, 1+i))
	}
	plan := restore.Plan(s.Store.Read(), snapshots, noManifest, &request{Name: "data"})
	expectPlan(t, "by name", plan, "", "first saved after a failover")
}

func expectPlan(t *testing.T, name string, plan *skep.PlanVolumeRestoresResponse, want, part string) {
	t.Helper()
	var restores []string
	for _, r := range plan.Restores {
		text := r.To.NodeId + ":"
		for _, d := range r.Data {
			text += " " + d.Name + "=" + d.Snapshot.GetId()
		}
		for _, l := range r.Loads {
			text += fmt.Sprint(" load", l.Volumes)
		}
		restores = append(restores, text)
	}
	got, says := strings.Join(restores, "; "), strings.Join(append(plan.Obstacles, plan.Warnings...), "; ")
	if got != want || !strings.Contains(says, part) || part == "" && says != "" {
		t.Errorf("%s: got %q and %q, want %q and %q", name, got, says, want, part)
	}
}
