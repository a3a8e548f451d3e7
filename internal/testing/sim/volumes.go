package sim

import "skep/model"

// volumes is the size of the volume group, enough for all tasks that mount one.
const volumes = 30

func (w *world) makeVolumes() {
	for i := range volumes {
		w.exec("volume v%02d group=g", i)
	}
}

// drainVolume changes the availability of a random volume.
func (w *world) drainVolume() {
	w.exec("volume v%02d availability=%s", w.rand.IntN(volumes), pick(w, "active", "drain", "pause"))
}

func (w *world) activateVolumes() {
	for i := range volumes {
		w.exec("volume v%02d availability=active", i)
	}
}

// loseVolumes records that the driver detaches the volumes of a lost node.
func (w *world) loseVolumes(node string) {
	for t := range w.Store.Read().TasksOn(node) {
		w.agent(node).fenced[t.GetId()] = true
	}
}

// checkVolumes checks that each volume has at most one user and is published to that user's node.
func (w *world) checkVolumes() {
	s := w.Store.Read()
	holder := map[string]string{}
	for t := range s.Tasks.All() {
		if t.GetNodeId() == "" || w.agent(t.GetNodeId()).fenced[t.GetId()] {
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
				w.fail("task %s uses volume %s, which is not published to node %s", t.GetId(), v.GetId(), t.GetNodeId())
			}
		}
	}
}
