package sim

import "skep/model"

// volumes is how many there are, all of one group: enough for the tasks of all services that ask for one.
const volumes = 30

func (w *world) makeVolumes() {
	for i := range volumes {
		w.tell("volume v%02d group=g", i)
	}
}

// drainVolume takes a volume from its task, or lets others have it again.
func (w *world) drainVolume() {
	w.tell("volume v%02d availability=%s", w.rand.IntN(volumes), pick(w, "active", "drain", "pause"))
}

func (w *world) activateVolumes() {
	for i := range volumes {
		w.tell("volume v%02d availability=active", i)
	}
}

// loseVolumes notes that the driver takes the volumes of a node that is lost: its tasks have none when it comes back.
func (w *world) loseVolumes(node string) {
	for t := range w.Store.Read().TasksOn(node) {
		w.agent(node).without[t.GetId()] = true
	}
}

// checkVolumes looks at what tasks were given: each volume is for one of them.
func (w *world) checkVolumes() {
	s := w.Store.Read()
	holder := map[string]string{}
	for t := range s.Tasks.All() {
		if t.GetNodeId() == "" || w.agent(t.GetNodeId()).without[t.GetId()] {
			continue
		}
		for _, v := range t.GetVolumes() {
			if !model.UsesVolume(t, t.GetStatus().GetState(), v.GetId()) {
				continue
			}
			if other := holder[v.GetId()]; other != "" {
				w.fail("volume %s was given to %s and to %s", v.GetId(), other, t.GetId())
			}
			holder[v.GetId()] = t.GetId()
			if published, _ := s.Volumes.Get(v.GetId()); model.PublishedTo(published, t.GetNodeId()) == nil {
				w.fail("task %s waits for volume %s, which nobody brings to node %s", t.GetId(), v.GetId(), t.GetNodeId())
			}
		}
	}
}
