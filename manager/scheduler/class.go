package scheduler

import (
	"container/list"

	"google.golang.org/protobuf/proto"

	"skep/api"
	"skep/model"
)

// groupKey identifies interchangeable tasks: one version of a service, or one standalone task.
type groupKey struct {
	service string
	version uint64
	driver  string // log driver; the cluster default can change within a version
	// placement is encoded. It can differ within a version, because a restart takes the last good spec's.
	placement string
	task      string
}

func groupOf(t *api.Task) groupKey {
	if t.GetServiceId() == "" || t.GetSpecVersion() == nil {
		return groupKey{task: t.GetId()}
	}
	k := groupKey{service: t.GetServiceId(), version: t.GetSpecVersion().GetIndex(), driver: t.GetLogDriver().GetName()}
	if placement := t.GetSpec().GetPlacement(); placement != nil {
		encoded, _ := proto.Marshal(placement) // the store has encoded it before
		k.placement = string(encoded)
	}
	return k
}

// samePlacement reports whether two versions of a task are scheduled identically.
func samePlacement(prev, cur *api.Task) bool {
	return prev.GetNodeId() == cur.GetNodeId() && prev.GetSpec() == cur.GetSpec() && prev.GetEndpoint() == cur.GetEndpoint() && groupOf(prev) == groupOf(cur)
}

// group holds the pending tasks with one groupKey.
type group struct {
	key    groupKey
	class  *class
	levels []model.Level
	pos    *list.Element // in class.groups
	tasks  queue
}

// class holds the groups with identical requirements.
type class struct {
	key         string
	req         *requirements
	pool        *pool
	groups      list.List // of *group, in scheduling order
	tasks       int
	unexplained queue // tasks whose status has no pending reason yet

	// Scheduling state, not derived from the store.
	waiting bool   // no node fits
	pos     int    // index in pool.waiting, while waiting
	reason  string // the pending reason last written to the tasks
}

func (c *class) first() *group { return c.groups.Front().Value.(*group) }
