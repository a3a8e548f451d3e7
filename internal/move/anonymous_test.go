package move

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/api/skep"
	"skep/internal/backup/backuptest"
	"skep/internal/data/claims"
	"skep/store"
)

func TestAnonymousDataIsNotDropped(t *testing.T) {
	t.Parallel()
	stack, drain := &skep.PlanVolumeMovesRequest{Stack: "shop", To: "b"}, &skep.PlanVolumeMovesRequest{From: "a", To: "b"}
	const withVolume, loss = "db a data" + inShop, "service db would lose the data in its anonymous volume at /var/db"
	for name, c := range map[string]struct {
		service            string
		request            *skep.PlanVolumeMovesRequest
		isEmpty, isStopped bool
		remedy             string
		warns              bool
	}{
		"a stack":                    {service: withVolume, request: stack, remedy: "run 'swarmctl stack stop shop' before"},
		"a volume":                   {service: withVolume, request: &skep.PlanVolumeMovesRequest{Volume: "data", To: "b"}, remedy: "stack stop"},
		"a drain that has a move":    {service: withVolume, request: drain, remedy: "stack stop"},
		"a drain without a move":     {service: "db a", request: drain, remedy: "run 'swarmctl service scale db=0' before"},
		"too little data":            {service: withVolume, request: stack, isEmpty: true},
		"after the remedy":           {service: withVolume, request: stack, isStopped: true},
		"several replicas":           {service: "db a,c", request: drain, warns: true},
		"the owner lets the data go": {service: withVolume + " skep.local-data=move", request: stack, warns: true},
	} {
		swarm := backuptest.New(t, c.service)
		swarm.Do(func(tx *store.Tx) error {
			mount := &skep.WritableMount{Source: "abc", Target: "/var/db", Anonymous: true, HasData: !c.isEmpty}
			return claims.Request{NodeID: "a"}.Record(tx, &skep.VolumeReport{
				Volumes:    []*skep.ReportedVolume{{Name: "data", Record: &skep.VolumeRecord{Id: "data@a"}}},
				Containers: []*skep.TaskContainer{{TaskId: "db-a", Mounts: []*skep.WritableMount{mount}}},
			})
		})
		if c.isStopped {
			swarm.Do(func(tx *store.Tx) error {
				task, _ := tx.Tasks.Get("db-a")
				task = proto.CloneOf(task)
				task.DesiredState = api.TaskState_SHUTDOWN
				return tx.Update(task)
			})
		}
		plan, err := makePlan(t.Context(), swarm.Store.Read(), means{nodes: oneVolume{}}, c.request)
		if err != nil {
			t.Fatal(err)
		}
		obstacles := strings.Join(plan.Obstacles, "\n")
		isRefusedOnce := strings.Count(obstacles, loss) == 1 && strings.Contains(obstacles, c.remedy)
		if c.remedy == "" && obstacles != "" || c.remedy != "" && !isRefusedOnce {
			t.Errorf("%s: got the obstacles %q, want the remedy %q", name, obstacles, c.remedy)
		}
		if strings.Contains(strings.Join(plan.Warnings, "\n"), loss) != c.warns {
			t.Errorf("%s: got the warnings %q", name, plan.Warnings)
		}
	}
}
